package main

import (
	"time"

	"github.com/millrace/millrace"
)

func init() {
	millrace.Keyed("silent", silent, millrace.Doc("Reports a key that has had no row for some time."))
}

// Config holds the operator's keys in a pipeline file. The engine adds by, lateness and expire.
type Config struct {
	After time.Duration `default:"1m" doc:"how long a key may be silent"`
}

// Reading holds the input columns that the operator reads.
type Reading struct{ Value float64 }

// State is kept for each key, through crashes and restarts.
type State struct {
	Seen  time.Time
	Value float64
}

// Silence holds the output columns, which follow those of the key.
type Silence struct {
	Since     time.Time
	LastValue float64
}

// silent returns the callbacks, which get the rows and the timer of each key in the order of event time.
func silent(c Config) millrace.Process[Reading, State, Silence] {
	return millrace.Process[Reading, State, Silence]{
		Row: func(k *millrace.Key[State, Silence], r Reading) error {
			k.State = State{Seen: k.Time(), Value: r.Value}
			k.SetTimer(k.Time().Add(c.After))
			return nil
		},
		Timer: func(k *millrace.Key[State, Silence]) error {
			k.Emit(Silence{Since: k.State.Seen, LastValue: k.State.Value})
			k.ClearState()
			return nil
		},
	}
}
