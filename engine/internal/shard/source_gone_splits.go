package shard

import (
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/internal/contract/connector"
)

// forgetGoneSplits makes the next epoch forget the splits that are gone. The execution must have those of the last Discover.
func (s *Shard) forgetGoneSplits() {
	var all []committed.Forgotten
	for n, source := range s.Sources {
		if f, ok := source.(connector.Forgetter); ok {
			if splits, summary := f.Gone(); len(splits) > 0 {
				all = append(all, committed.Forgotten{Source: n, Splits: splits, Summary: summary})
			}
		}
	}
	s.Last.ForgetSplits(all)
}
