package log

import (
	"github.com/millrace/millrace/log/internal/metrics"
	"github.com/millrace/millrace/log/internal/tier"
)

// Tiered storage. A node that neither has nor needs a tier reports none of these.
var (
	tierUp = families.New(metrics.Gauge, "millrace_tier_up",
		"1 if the tier has passed this node's last check. Absent if the node neither has nor needs a tier.")
	tierNeedsClaim = families.New(metrics.Gauge, "millrace_tier_needs_claim",
		"1 if the tier is ahead of this cluster or behind it, so that the cluster does not own it.")
	tierFaultCount = families.New(metrics.Gauge, "millrace_tier_faults",
		"Faults of the tier on this node, which `cluster info` describes: one of the store, or one per partition.")
	tierUploaded = families.New(metrics.Counter, "millrace_tier_uploaded_bytes_total",
		"Bytes written to the tier.")
	tierDownloaded = families.New(metrics.Counter, "millrace_tier_downloaded_bytes_total",
		"Bytes read from the tier.")
	tierDeleted = families.New(metrics.Counter, "millrace_tier_deleted_objects_total",
		"Objects deleted from the tier.")
	tierFailed = families.New(metrics.Counter, "millrace_tier_failed_requests_total",
		"Requests to the tier that failed or timed out.")
	tierSize = families.New(metrics.Gauge, "millrace_tier_size_bytes",
		"Bytes of the partition's objects in the tier. Recent records are also on the disks.", "topic", "partition")
	tierBacklog = families.New(metrics.Gauge, "millrace_tier_backlog_bytes",
		"Bytes of the partition's records that are not uploaded yet.", "topic", "partition")
	tierLag = families.New(metrics.Gauge, "millrace_tier_upload_lag_seconds",
		"How long the partition's oldest record that is not uploaded has waited at most. Up to an hour is normal.", "topic", "partition")
)

func (n *Node) collectTier(e metrics.Emitter) {
	s := n.replicas.TierStats()
	partitions, store := n.replicas.TierFaults()
	faults := len(partitions)
	if store != nil {
		faults++
	} else if !s.Up {
		return
	}
	e.Bool(tierUp, s.Up, nil)
	e.Bool(tierNeedsClaim, s.NeedsClaim, nil)
	e.Value(tierFaultCount, float64(faults), nil)
	e.Value(tierUploaded, float64(s.UploadedBytes), nil)
	e.Value(tierDownloaded, float64(s.DownloadedBytes), nil)
	e.Value(tierDeleted, float64(s.DeletedObjects), nil)
	e.Value(tierFailed, float64(s.FailedRequests), nil)
}

// collectTiered emits a partition's figures; s is nil unless it is tiered.
func collectTiered(e metrics.Emitter, s *tier.Status, labels metrics.Labels) {
	if s != nil {
		e.Value(tierSize, float64(s.Bytes), labels)
		e.Value(tierBacklog, float64(s.BacklogBytes), labels)
		e.Value(tierLag, s.Lag.Seconds(), labels)
	}
}
