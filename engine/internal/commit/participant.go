package commit

import (
	"context"
)

// Participant is a feature that holds a part of each epoch outside the log's transaction, as a sink does in a two-phase
// commit. After Record, the committer calls Committed or Aborted, unless the shard is taken over again. It can also call
// Aborted without Record.
type Participant interface {
	// Due reports whether the epoch must commit, even without input.
	Due() bool
	// Record makes the participant's part durable, and adds it to the transaction. An error fails the commit.
	Record(context.Context, *Epoch) error
	// Committed makes the participant's part visible. An error cannot undo the commit.
	Committed(context.Context, *Epoch) error
	// Aborted returns the participant to the last commit.
	Aborted(context.Context) error
}

// NopParticipant does nothing. A participant embeds it for the methods that it does not need.
type NopParticipant struct{}

func (NopParticipant) Due() bool                               { return false }
func (NopParticipant) Record(context.Context, *Epoch) error    { return nil }
func (NopParticipant) Committed(context.Context, *Epoch) error { return nil }
func (NopParticipant) Aborted(context.Context) error           { return nil }
