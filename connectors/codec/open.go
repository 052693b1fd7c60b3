package codec

import (
	"context"
	"errors"
	"log/slog"
)

// ErrTransient marks an outage: the same call may succeed later.
var ErrTransient = errors.New("transient")

// SetupError is a fault on the other side that only a person can correct. It stops the run.
type SetupError struct {
	Problem string
	Fix     string // what to do; a statement or command if there is one
}

func (e *SetupError) Error() string { return e.Problem + "; " + e.Fix }

// Env is what a decoder or encoder can reach at run time.
type Env struct {
	Topic    string       // whose records it handles; "" if there is none
	Key      bool         // it handles their keys, not their values
	Dir      string       // the base of relative paths
	Logger   *slog.Logger // may be nil
	Registry Registry     // nil if the run has none
}

// Opener is a Decoder or Encoder that needs an Env. Its constructor only validates the options, so that
// a pipeline can be checked without a network.
type Opener interface {
	// Open must succeed before the first row. It may be called again after ErrTransient.
	Open(ctx context.Context, env Env) error
	// Check returns the error that Open would, and changes nothing: it registers no schema.
	Check(ctx context.Context, env Env) error
}

// Open opens a decoder or encoder, if it is an Opener.
func Open(ctx context.Context, codec any, env Env) error {
	if o, ok := codec.(Opener); ok {
		return o.Open(ctx, env)
	}
	return nil
}

// Check checks a decoder or encoder, if it is an Opener.
func Check(ctx context.Context, codec any, env Env) error {
	if o, ok := codec.(Opener); ok {
		return o.Check(ctx, env)
	}
	return nil
}

// Message is a record of a topic, or a message of a queue.
type Message struct {
	Key, Value []byte // Value is nil in a tombstone
	// KeySchema and ValueSchema are the headers KeySchemaHeader and ValueSchemaHeader, or nil.
	KeySchema, ValueSchema []byte
}

// MessageDecoder is a Decoder that may have to look up the schema of a message. A source calls it in
// place of Decode and DecodeRecord.
type MessageDecoder interface {
	Decoder
	// DecodeMessage is like Decode. If Halts reports true for its error, the message is not at fault.
	DecodeMessage(ctx context.Context, m *Message) error
}

// Halts reports whether an error of DecodeMessage makes no error row. The source must return it, and
// offer the same message again.
func Halts(err error) bool {
	_, setup := errors.AsType[*SetupError](err)
	return setup || errors.Is(err, ErrTransient) || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}
