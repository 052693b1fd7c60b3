package outbox

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
)

// A pipeline that starts from scratch asks each target for the results of an earlier run. If a target is down, the
// pipeline runs, and the outbox is committed as Unchecked:
//
//  1. An unchecked outbox sends no rows. It asks before its first delivery, and earlier results stop the run.
//  2. Deliveries begin only once a commit has cleared the mark. So no later run takes their rows for earlier results.
//  3. For the same reason, the outboxes of one target are marked and cleared together.

// searchTimeout bounds the search for earlier results in one remote system.
const searchTimeout = 10 * time.Second

// EarlierResults calls the sink's function of that name, if it has one. It returns ErrTransient in an outage. After any
// other error the user must decide, so that error is a *connectors.SetupError.
func EarlierResults(ctx context.Context, sink *dsl.Node, env connectors.Env) (*connectors.EarlierResults, error) {
	if sink.Sink.Outbox.EarlierResults == nil {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	found, err := sink.Sink.Outbox.EarlierResults(ctx, env)
	if err == nil {
		if found != nil {
			found.Remedy += ", or write elsewhere"
		}
		return found, nil
	}
	if transient(err) || ctx.Err() != nil {
		return nil, connectors.Transient(err)
	}
	cause, fix := err.Error(), "let the sink read its target"
	if setup, ok := errors.AsType[*connectors.SetupError](err); ok && setup.Fix != "" {
		cause, fix = setup.Problem, setup.Fix
	}
	return nil, &connectors.SetupError{
		Problem: "this run starts from scratch, and cannot tell whether the target has the results of an earlier one: " + cause,
		Fix:     fmt.Sprintf("if it has none, or they may stay, run once with --drop-state %s; otherwise, %s", sink.Name, fix),
	}
}

// MayRepeat reports whether a pipeline that starts from scratch may write the rows of another pipeline again.
type MayRepeat func(ctx context.Context, other string) (bool, error)

// Refusal returns the error for a sink of any kind whose target has earlier results, or nil if they do no harm.
// found may be nil.
func Refusal(ctx context.Context, pipeline string, sink *dsl.Node, found *connectors.EarlierResults, mayRepeat MayRepeat) (*connectors.SetupError, error) {
	if found == nil {
		return nil, nil
	}
	if len(found.Writers) == 0 || slices.Contains(found.Writers, pipeline) {
		harm, accept := "they would count twice", "append all the same"
		if sink.Table != nil && (sink.Sink.Log != nil || sink.Sink.Outbox != nil) {
			harm, accept = "nothing would delete its outdated rows", "keep those rows"
		}
		return &connectors.SetupError{
			Problem: found.Target + " has the results of an earlier run, and this one starts from scratch, so " + harm,
			Fix:     fmt.Sprintf("%s, or %s with --drop-state %s", remedyFor(found, pipeline), accept, sink.Name),
		}, nil
	}
	for _, other := range found.Writers {
		switch repeats, err := mayRepeat(ctx, other); {
		case err != nil:
			return nil, err
		case repeats:
			return &connectors.SetupError{
				Problem: fmt.Sprintf("%s has the results of pipeline %s, which may have read the same input, and this one starts from scratch, so they could count twice", found.Target, other),
				Fix:     fmt.Sprintf("if the two pipelines write different rows, run once with --drop-state %s; if you have renamed %s and not deleted it, give it that name back, or %s", sink.Name, other, remedyFor(found, other)),
			}, nil
		}
	}
	return nil, nil
}

// remedyFor says how to be rid of one writer's rows. Clearing a shared target would remove those of the others too.
func remedyFor(found *connectors.EarlierResults, writer string) string {
	if i := slices.IndexFunc(found.Writers, func(name string) bool { return name != writer }); i >= 0 {
		return "write elsewhere (clearing the target would also remove the rows of pipeline " + found.Writers[i] + ")"
	}
	return found.Remedy
}

// clearedTargets lists the targets that have no earlier results, by OutboxShape.Target. It is safe for concurrent use.
type clearedTargets struct {
	mu      sync.Mutex
	targets []string
}

func (c *clearedTargets) add(target string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.targets = append(c.targets, target)
}

func (c *clearedTargets) list() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.targets // only appended to
}

// cleared reports whether this run has found the target free of earlier results.
func (b *box) cleared() bool { return slices.Contains(b.set.cleared.list(), b.target) }

// checkTarget asks every unchecked sink of the target for earlier results, and marks the target as cleared if it has none.
func (b *box) checkTarget(ctx context.Context) error {
	for _, o := range b.set.boxes {
		if o.target != b.target || !o.unchecked.Load() {
			continue
		}
		found, err := EarlierResults(ctx, o.node, o.env)
		if b.cleared() { // another partition was faster, so the answer can be about this run's rows
			return nil
		}
		if err != nil {
			return err
		}
		switch refusal, err := Refusal(ctx, o.env.Pipeline, o.node, found, b.set.MayRepeat); {
		case err != nil:
			return connectors.Transient(err)
		case refusal != nil:
			return refusal
		}
	}
	b.set.cleared.add(b.target)
	return nil
}
