package members

import (
	"fmt"

	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// TagsFile holds the tags of the members in RecordsFile. Without it a node that restarts does not know the tags of
// members that are down. A member without tags has an empty entry, and a member with unknown tags has no entry.
const TagsFile = "member-tags"

// maxTagsFile is the maximum size of TagsFile: the tags of each member, its name and the CBOR headers.
const maxTagsFile = wire.MaxRecords * (MaxTagsSize + 128)

// memberTags is an entry of TagsFile.
type memberTags struct {
	_    struct{} `cbor:",toarray"`
	Name pki.Name
	Tags []byte // see EncodeTags
}

// loadTags restores the tags that saveTagsLocked has written.
func (f *Finder) loadTags() error {
	return f.config.Files.Load(TagsFile, maxTagsFile, func(body []byte) error {
		var all []memberTags
		if err := cose.Unmarshal(body, &all); err != nil {
			return err
		}
		for _, entry := range all {
			decoded, err := decodeTags(entry.Tags)
			if err != nil {
				return fmt.Errorf("tags of %q: %w", entry.Name, err)
			}
			f.members.restoreTags(entry.Name, decoded)
		}
		return nil
	})
}

// saveTagsLocked writes the tags of these members to TagsFile if they have changed.
func (f *Finder) saveTagsLocked(saved []savedMember) {
	all := []memberTags{}
	for _, member := range saved {
		if member.tags != nil && member.name != f.config.Name {
			all = append(all, memberTags{Name: member.name, Tags: append([]byte{}, EncodeTags(member.tags)...)})
		}
	}
	if len(all) > 0 || f.config.Files.IsInUse(TagsFile) { // do not create an empty file
		body, err := cose.Marshal(all)
		_ = f.config.Files.Save(TagsFile, body, err)
	}
}
