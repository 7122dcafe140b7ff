package install

// findIdentity is a step for the plain shell. It finds the identity of a node or a client, and a root key.
const findIdentity = `for f in node client ca bundle.pem; do ` +
	`[ -e "${SECGOSSIP_HOME:-/etc/secgossip}/$f" ] && echo fact identity yes; done; echo fact done` + "\n"

// HasIdentity reports whether a host has any part of an identity, even a damaged part. Call it before Host.Install.
func HasIdentity(shell Shell) (bool, error) {
	h := Host{Shell: shell, ShowProgress: func(string, bool) {}, ShowNote: func(string) {}}
	got, err := h.runStep(findIdentity, "inspect the host")
	return got["identity"] != "", err
}
