package service

import (
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/agent/evictions"
	"github.com/secgossip/secgossip/internal/identity/enrollments"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip"
)

// enrollmentFetcher returns the results of Process.SyncEnrollments.
type enrollmentFetcher func() (all enrollments.List, silent []string, err error)

// fetchedEnrollments is the result of an enrollmentFetcher.
type fetchedEnrollments struct {
	all     enrollments.List
	silent  []string
	err     error
	begunAt time.Time
}

func (s *service) fetchQuickly() (enrollments.List, []string, error) {
	return s.SyncEnrollments(s.Context, QuickSyncTimeout)
}

// fetchPatiently waits for far keepers. Waiting callers share the next request, because a keeper accepts only a few
// streams from one member, and would seem silent to the other callers.
func (s *service) fetchPatiently() (enrollments.List, []string, error) {
	calledAt := time.Now()
	s.fetchTurn <- struct{}{}
	defer func() { <-s.fetchTurn }()
	last := &s.lastFetch
	if !last.begunAt.After(calledAt) {
		last.begunAt = time.Now()
		last.all, last.silent, last.err = s.SyncEnrollments(s.Context, listSyncTimeout)
	}
	return last.all, last.silent, last.err
}

// askKeepersForEnrollments updates r with the enrollment lists of all keepers.
func (s *service) askKeepersForEnrollments(r *revocationRequest, fetch enrollmentFetcher) {
	r.trust, r.now = s.Trust, time.Now()
	if rpcauth.IsInvitation(r.name) {
		r.uses, _ = s.Runner.InvitationUses(s.Context, r.name) // unknown after an error
	}
	all, silent, err := fetch()
	if err != nil { // revocation must work even if the issuing key cannot be unlocked
		all, silent = r.enrollments, []string{s.Node.Name()}
	}
	r.enrollments, r.unreachableKeepers = all.Merge(unlistedHosts(all, s.Node.Members())...), silent
}

// unlistedHosts returns enrollments for the members that are in no keeper's list, except for keepers and evicted
// members. Such hosts were issued by an earlier version, or on a host that is no keeper.
func unlistedHosts(all enrollments.List, members []secgossip.Member) (hosts enrollments.List) {
	for _, m := range members {
		isListed := slices.ContainsFunc(all, func(enrollment enrollments.Enrollment) bool {
			return enrollment.Key == m.Key
		})
		// Only the root key issues keeper certificates.
		if !m.Keeper && !isListed && m.Status != secgossip.StatusEvicted {
			hosts = append(hosts, evictions.EnrollmentOf(m))
		}
	}
	return hosts
}
