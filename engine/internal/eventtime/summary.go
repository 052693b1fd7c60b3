package eventtime

import "github.com/millrace/millrace/operators/columnar"

// Summary sums up the watermarks of some splits of a source. A shard sends it to the other shards, whose splits follow or
// wait for those splits.
type Summary struct {
	Active  int64 // the least watermark of the active splits
	Skew    int64 // the least watermark of the splits that options.max_skew waits for
	Highest int64
	Seen    int64 // the least watermark of the splits that have one, for joined tables; MinTime if that is still open
}

// NoSplits is the Summary of no split.
var NoSplits = Summary{Active: columnar.MaxTime, Skew: columnar.MaxTime, Highest: columnar.MinTime, Seen: columnar.MaxTime}

// Unheard stands for shards that have sent no Summary yet. No idle split moves meanwhile.
var Unheard = Summary{Active: columnar.MinTime, Skew: columnar.MinTime, Highest: columnar.MinTime, Seen: columnar.MinTime}

// With returns the Summary of both sets of splits.
func (t Summary) With(o Summary) Summary {
	seen := min(t.Seen, o.Seen)
	if other := max(t.Seen, o.Seen); seen == columnar.MinTime && other != columnar.MaxTime {
		seen = other
	}
	return Summary{min(t.Active, o.Active), min(t.Skew, o.Skew), max(t.Highest, o.Highest), seen}
}
