package await

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/internal/runs/outcome"
)

func TestReportsRenewOnlyALimitThatIsNotFixed(t *testing.T) {
	for _, test := range []struct{ fixed, reportsFor, expected time.Duration }{
		{0, 0, outcome.MaxSilence},
		{0, time.Hour, time.Hour + outcome.MaxSilence},
		{0, 100 * time.Hour, outcome.MaxRunTime},
		{time.Minute, time.Hour, time.Minute},
		{time.Hour, 0, time.Hour},
	} {
		synctest.Test(t, func(t *testing.T) {
			limit, begun := NewLimit(test.fixed), time.Now()
			for ; limit.Left() > 0; time.Sleep(time.Minute) {
				if time.Since(begun) <= test.reportsFor {
					limit.Renew()
				}
			}
			if took := time.Since(begun); took != test.expected {
				t.Errorf("%+v: the limit ended after %v", test, took)
			}
		})
	}
}
