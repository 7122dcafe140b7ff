package problem

import "time"

// CheckDateFirst begins the hint for an expired certificate, because a wrong clock needs no new keys.
const CheckDateFirst = "if the date is wrong, set the clock. Otherwise, "

// DescribeOffset compares two clocks for a message, as in "5m0s ahead of" or "5m0s behind".
func DescribeOffset(ahead time.Duration) string {
	distance := ahead.Abs().Round(time.Second).String()
	if ahead > 0 {
		return distance + " ahead of"
	}
	return distance + " behind"
}
