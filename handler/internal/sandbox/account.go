package sandbox

import "github.com/secgossip/secgossip/internal/host/accounts"

// DefaultUser is the user of programs if the agent is root. It normally owns no files.
const DefaultUser = "nobody"

// UserName returns the name of the user that a setting selects by name or uid. An empty setting selects the default.
func UserName(setting string) string {
	if setting == "" {
		return DefaultUser
	}
	if found, err := accounts.User(setting); err == nil {
		return found.Username
	}
	return setting
}
