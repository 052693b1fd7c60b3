package operator

import (
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// PartialProcessor is an operator with Plan.Combine.
type PartialProcessor interface {
	// ProcessPartials is like Process for the rows that a operators.Combiner has absorbed: it is called in the epoch
	// in which they would have arrived, and before any watermark that followed them. b has Keys. A partial
	// stands for no single row, so it cannot go to the error port, and an error fails the pipeline.
	ProcessPartials(b *columnar.Batch, out operators.Output) error
}
