package log

import (
	"github.com/millrace/millrace/log/internal/metrics"
	"github.com/millrace/millrace/log/internal/share"
)

// Share groups, in the partitions that this node leads.
var (
	shareSessions = families.New(metrics.Gauge, "millrace_share_sessions",
		"Open share sessions, of at most 10 000.")
	shareStates = families.New(metrics.Gauge, "millrace_share_states",
		"Pairs of share group and partition in use, of at most 20 000.")
	shareDelivered = families.New(metrics.Counter, "millrace_share_delivered_records_total",
		"Records handed to share consumers, including repeats.")
	shareAccepted = families.New(metrics.Counter, "millrace_share_accepted_records_total",
		"Records that share consumers accepted.")
	shareRejected = families.New(metrics.Counter, "millrace_share_rejected_records_total",
		"Records that share consumers rejected.")
	shareReleased = families.New(metrics.Counter, "millrace_share_released_records_total",
		"Records that share consumers released, or held when their share session ended.")
	shareExpired = families.New(metrics.Counter, "millrace_share_expired_records_total",
		"Records whose lock expired.")
	shareDiscarded = families.New(metrics.Counter, "millrace_share_discarded_records_total",
		"Records given up at a share group's delivery limit. A warning names the group, partition and offsets.")
	shareLost = families.New(metrics.Counter, "millrace_share_lost_records_total",
		"Offsets that left the log before a share group had finished them. A warning names them. Compacted ones count only if they had been delivered and their whole batch is gone.")
)

func collectShareLeader(e metrics.Emitter, s share.Stats) {
	e.Value(shareSessions, float64(s.Sessions), nil)
	e.Value(shareStates, float64(s.States), nil)
	e.Value(shareDelivered, float64(s.Delivered), nil)
	e.Value(shareAccepted, float64(s.Accepted), nil)
	e.Value(shareRejected, float64(s.Rejected), nil)
	e.Value(shareReleased, float64(s.Released), nil)
	e.Value(shareExpired, float64(s.Expired), nil)
	e.Value(shareDiscarded, float64(s.Discarded), nil)
	e.Value(shareLost, float64(s.Lost), nil)
}
