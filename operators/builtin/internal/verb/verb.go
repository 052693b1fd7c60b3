// Package verb holds what the built-in operators share: reading a configuration, evaluating
// expressions over a batch, and buffering only the columns that are needed. It knows no operator.
package verb

import "github.com/millrace/millrace/operators"

// ResultBatch is the maximum number of rows in an output batch.
const ResultBatch = 4096

// ResultBytes is about the most that an operator which repeats values puts into one batch.
const ResultBytes = 4 << 20

// NoHooks provides no-op defaults for every Operator method except Process.
type NoHooks struct{}

func (NoHooks) Open(*operators.Context) error                      { return nil }
func (NoHooks) Timer(int32, []byte, int64, operators.Output) error { return nil }
func (NoHooks) Watermark(int64, operators.Output) error            { return nil }
func (NoHooks) Close() error                                       { return nil }
