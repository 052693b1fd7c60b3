package shard

import (
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/internal/contract/connector"
)

// forgetGoneSplits makes the next epoch drop the positions of splits that no longer exist, such as deleted files. The
// execution must be running the splits that the last Discover has listed.
func (s *Shard) forgetGoneSplits() {
	var all []committed.Forgotten
	for n, source := range s.Sources {
		if f, ok := source.(connector.Forgetter); ok {
			if splits, summary := f.Gone(); len(splits) > 0 {
				all = append(all, committed.Forgotten{Source: n, Splits: splits, Summary: summary})
			}
		}
	}
	s.Last.Positions.ForgetSplits(all)
}
