package operator

import (
	"context"
	"time"
)

// Caller is a stateless operator with Plan.Calls, which waits for a remote service in Process.
//
// Two kinds of its errors blame no row. After connectors.ErrTransient the engine aborts the epoch, waits and
// repeats it. A *connectors.SetupError ends the run.
type Caller interface {
	// Connect is called before Open. ctx ends when the epoch is aborted, and a few seconds after the run was
	// asked to end. Process must then return promptly, with a transient error.
	Connect(ctx context.Context, env CallEnv)
}

// CallEnv is what a Caller knows of its run.
type CallEnv struct {
	// Dir is the base of relative paths.
	Dir string
	// EpochBegan returns when the first attempt at the open epoch began.
	EpochBegan func() time.Time
}
