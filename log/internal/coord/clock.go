package coord

import "time"

// Clock tells whether the cluster agrees with a time of day. A coordinator whose own is wrong
// must not expire anything by it.
type Clock interface{ Trusted(now time.Time) bool }

// MayExpire reports whether state may be expired at a Unix time. A nil clock trusts any.
func MayExpire(clock Clock, nowMs int64) bool {
	return clock == nil || clock.Trusted(time.UnixMilli(nowMs))
}
