package operator

import "github.com/millrace/millrace/operators"

// Silencer is an operator that can emit each row of its table once, when that is final.
type Silencer interface {
	// Silence is called before Open. An operators.TableScanner then leaves all rows, and their failures, to
	// one scan after the end of input, and may then drop its state.
	Silence()
}

// KeyIgnorer is a keyed operator whose Process does not read Batch.Keys. If it emits only after the end of input,
// the engine uses its keys only to choose a task.
type KeyIgnorer interface {
	// IgnoresKeys marks the type, and is never called.
	IgnoresKeys()
}

// VersionEmitter is an operator that can emit every change of its table, and not only each epoch's net changes.
type VersionEmitter interface {
	// EmitVersions is called before Open, if only topic sinks read the table. Each change then has an event time, which
	// a retraction shares with the row that replaces it. A delete can retract a row that was never emitted. out takes
	// the changes of the calls that have no output of their own.
	EmitVersions(out operators.Output)
	// SkippedVersions counts the epochs that have left out a version, without EmitVersions. It rises before an epoch's first change is emitted.
	SkippedVersions() int64
}
