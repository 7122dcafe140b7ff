package epochs

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// A rotation is also due when the whole cluster has encrypted rotationPacketThreshold packets in the primary epoch.
// Members report their counts at the end of every sync. A member can report a false count. The limits below
// bound the effect, and the counts influence only the time of a rotation.

const (
	// rotationPacketThreshold is the cluster-wide number of packets at which an epoch is replaced. It is a quarter of
	// wire.StopAfter, the limit for one sender and one peer. Because the packets of all traffic keys are
	// added up, no traffic key reaches its second generation.
	rotationPacketThreshold = wire.StopAfter / 4

	// maxSealRate is the maximum number of packets per second that is counted for one member. 2^18 full-size
	// packets per second are 2.5 Gbit/s, which is more than the socket of an agent can send. A lying member
	// alone needs rotationPacketThreshold / maxSealRate = 68 minutes to trigger a rotation.
	maxSealRate = 1 << 18

	// minVolumeAge is the minimum age of an epoch for a rotation by volume, so that many lying members cannot
	// cause constant rotations. In this time an honest member encrypts fewer than 2^28 packets (minVolumeAge
	// * maxSealRate).
	minVolumeAge = 10 * time.Minute

	// maxCountedEpochAge caps the age in sumPacketCounts, so that the sum cannot overflow: 2^18 packets/s * 2^26 s *
	// 2^12 members.
	maxCountedEpochAge = 1 << 26 * time.Second

	// The acting keeper syncs with members whose last sync is older than staleSyncAge, with syncsPerRound
	// members in five of six KeeperCheckIntervals. That covers 1,600 members in staleSyncAge, and the maximum of 4,096 in
	// 26 minutes.
	staleSyncAge  = 10 * time.Minute
	syncsPerRound = syncWorkers
)

// EncryptedPacketCount returns the known number of packets that the cluster has encrypted in an epoch. It adds this
// node's count and the last reported counts of the live members that use the epoch.
func (r *Rotator) EncryptedPacketCount(number uint64, age time.Duration) uint64 {
	var counts []uint64
	for _, p := range r.config.Members.Peers() {
		if state := r.transport.PeerStatus(p).State; state.PrimaryEpoch == number {
			counts = append(counts, state.SealedCount)
		}
	}
	return sumPacketCounts(r.transport.SealedCount(number), counts, age)
}

// sumPacketCounts returns the sum of the local count and the reported counts. It caps each reported count at
// maxSealRate times the age of the epoch.
func sumPacketCounts(own uint64, counts []uint64, age time.Duration) uint64 {
	limit := uint64(min(max(age, 0), maxCountedEpochAge)/time.Second) * maxSealRate
	for _, sealed := range counts {
		own += min(sealed, limit)
	}
	return own
}

// isDueByVolume reports whether an epoch is old enough and has encrypted enough packets for a rotation by volume.
func isDueByVolume(sealed uint64, age time.Duration, mark uint64) bool {
	return age >= minVolumeAge && sealed >= mark
}

// SyncStaleMembers syncs with a few live members whose last sync is at least the given duration ago.
func (r *Rotator) SyncStaleMembers(ctx context.Context, long time.Duration) {
	r.syncRandomMembers(ctx, long, syncsPerRound)
}

// syncRandomMembers syncs with at most count live members whose last sync is at least the given duration ago.
func (r *Rotator) syncRandomMembers(ctx context.Context, long time.Duration, count int) {
	var stalePeers []*guard.Peer
	for _, p := range r.config.Members.Peers() {
		if synced := r.transport.PeerStatus(p).StateTime; time.Since(synced) >= long {
			stalePeers = append(stalePeers, p)
		}
	}
	// Shuffle, so that unresponsive members cannot starve the other members.
	rand.Shuffle(len(stalePeers), func(i, j int) { stalePeers[i], stalePeers[j] = stalePeers[j], stalePeers[i] })
	stalePeers = stalePeers[:min(len(stalePeers), count)]
	syncAll(ctx, stalePeers, r.syncWith)
}
