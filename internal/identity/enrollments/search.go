package enrollments

import (
	"slices"
	"time"

	"github.com/secgossip/secgossip/pki"
)

// Key is the Ed25519 public key of an identity.
type Key = [32]byte

// Keys returns the key of each enrollment.
func (l List) Keys() (keys []Key) {
	for _, enrollment := range l {
		keys = append(keys, enrollment.Key)
	}
	return keys
}

// Names returns the name of each enrollment.
func (l List) Names() (names []string) {
	for _, enrollment := range l {
		names = append(names, string(enrollment.Name))
	}
	return names
}

func setOf(keys []Key) map[Key]bool {
	set := make(map[Key]bool, len(keys))
	for _, key := range keys {
		set[key] = true
	}
	return set
}

// FindByKeys returns the enrollments that have one of the keys.
func (l List) FindByKeys(keys []Key) List {
	set := setOf(keys)
	return slices.DeleteFunc(slices.Clone(l), func(enrollment Enrollment) bool { return !set[enrollment.Key] })
}

// WithoutKeys returns the enrollments that have none of the keys.
func (l List) WithoutKeys(keys []Key) List {
	set := setOf(keys)
	return slices.DeleteFunc(slices.Clone(l), func(enrollment Enrollment) bool { return set[enrollment.Key] })
}

// Usable returns the enrollments for which IsUsable is true.
func (l List) Usable(trust *pki.Trust, now time.Time) List {
	return slices.DeleteFunc(slices.Clone(l), func(one Enrollment) bool { return !one.IsUsable(trust, now) })
}

// KeysOfClient returns the keys that have had the name of a client, also as the inviter of another identity.
func (l List) KeysOfClient(name pki.Name) []Key {
	keys := l.FindByName(pki.KindClient, name).Keys()
	for _, enrollment := range l {
		if enrollment.Inviter == name && name != "" && !slices.Contains(keys, Key(enrollment.InviterKey)) {
			keys = append(keys, Key(enrollment.InviterKey))
		}
	}
	return keys
}

// GuestsOf returns the identities that the keys have invited, directly or indirectly. It follows no names, because a
// name may have been reused. It omits the trusted keys, and does not follow their invitations.
func (l List) GuestsOf(keys []Key, trusted ...Key) (guests List) {
	byInviter := make(map[string]List)
	for _, enrollment := range l.WithoutKeys(slices.Concat(keys, trusted)) {
		byInviter[string(enrollment.InviterKey)] = append(byInviter[string(enrollment.InviterKey)], enrollment)
	}
	for queue := slices.Clone(keys); len(queue) > 0; queue = queue[1:] {
		inviter := string(queue[0][:])
		guests, queue = append(guests, byInviter[inviter]...), append(queue, byInviter[inviter].Keys()...)
		delete(byInviter, inviter)
	}
	return guests
}
