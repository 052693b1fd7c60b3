package committed

import (
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
)

// FingerprintsOf returns the fingerprints that a pipeline's first epoch records.
func FingerprintsOf(g *dsl.Graph) *Fingerprints {
	return NewEpoch(plan.New(g)).Fingerprints.present(&Recorded{})
}
