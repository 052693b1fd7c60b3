package shard

import "github.com/millrace/millrace/engine/internal/committed"

// forgetter is a connectors.Resumer whose splits can be gone for good, as deleted files are.
type forgetter interface {
	// Gone returns committed splits that the last call of Splits has not listed and that need no record any longer. summary
	// is one position for them and for all that were forgotten before, which Resume and a connectors.Replayer get back.
	Gone() (splits []string, summary []byte)
}

// forgetGone makes the next epoch forget the splits that are gone. The execution must have those of the last Discover.
func (s *Shard) forgetGone() {
	var all []committed.Forgotten
	for n, source := range s.Sources {
		if f, ok := source.(forgetter); ok {
			if splits, summary := f.Gone(); len(splits) > 0 {
				all = append(all, committed.Forgotten{Source: n, Splits: splits, Summary: summary})
			}
		}
	}
	s.Last.ForgetSplits(all)
}
