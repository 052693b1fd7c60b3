package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/connector"
)

// Fault is what the check of a source or sink has found. Its message has the pipeline's secrets hidden.
type Fault struct {
	Node *dsl.Node
	// Problem says what is wrong, and Fix what to do about it, if that is known.
	Problem, Fix string
	// Outage is set if the external system did not answer, so that nothing is known about its setup.
	Outage bool
	// EarlierResults is set if a first start is refused for the rows that the sink's target has, or may have.
	EarlierResults bool

	passable bool // see connector.PassableError
}

func (f Fault) Error() string {
	text := fmt.Sprintf("%s %s: %s", f.Node.Kind, f.Node.Name, f.Problem)
	if f.Fix != "" {
		text += "; " + f.Fix
	}
	return text
}

// Unwrap returns connectors.ErrTransient for an outage, and otherwise a *connectors.SetupError. That error is wrapped
// in a *connector.PassableError if a run starts despite the fault.
func (f Fault) Unwrap() error {
	if f.Outage {
		return connectors.ErrTransient
	}
	setup := &connectors.SetupError{Problem: f.Problem, Fix: f.Fix}
	if f.passable {
		return &connector.PassableError{Err: setup}
	}
	return setup
}

// checkTimeout bounds the check of one connector.
const checkTimeout = 20 * time.Second

// Check compares the sources and sinks with the systems behind them, and changes nothing there. It
// requires only Graph.
func Check(ctx context.Context, o Options) []Fault {
	o.setDefaults()
	o.linkCopies()
	found := make([][]Fault, len(o.Graph.Nodes))
	var checks sync.WaitGroup
	for i, n := range o.Graph.Nodes {
		if check := checkOf(n); check != nil {
			checks.Go(func() {
				ctx, cancel := context.WithTimeout(ctx, checkTimeout)
				defer cancel()
				found[i] = faultsIn(o.Graph, n, check(ctx, o.env(n).WithService(otherTargets(o.Graph, n))))
			})
		}
	}
	checks.Wait()
	return append(slices.Concat(found...), checkChangefeedClaims(ctx, o)...)
}

// otherTargets returns the targets of the graph's other sinks that use the same connector as the given node.
func otherTargets(g *dsl.Graph, of *dsl.Node) (all connector.OtherTargets) {
	for _, n := range g.Nodes {
		if n != of && n.Kind == dsl.Sink && n.Verb == of.Verb {
			all = append(all, n.Sink.Target)
		}
	}
	return all
}

func checkOf(n *dsl.Node) func(context.Context, connectors.Env) error {
	switch n.Kind {
	case dsl.Source:
		return n.Source.Check
	case dsl.Sink:
		return n.Sink.Check
	}
	return nil
}

// faultsIn returns a Fault for each of the joined errors that a node's check has returned.
func faultsIn(g *dsl.Graph, n *dsl.Node, err error) (all []Fault) {
	if err == nil {
		return nil
	}
	if passable, ok := err.(*connector.PassableError); ok {
		all = faultsIn(g, n, passable.Err)
		for i := range all {
			all[i].passable = true
		}
		return all
	}
	setup, hasSetup := errors.AsType[*connectors.SetupError](err)
	if hasSetup && setup.Error() == err.Error() { // it may be wrapped together with its cause
		return []Fault{{Node: n, Problem: g.Hide(setup.Problem), Fix: g.Hide(setup.Fix)}}
	}
	if joined, ok := err.(interface{ Unwrap() []error }); ok && hasSetup {
		for _, err := range joined.Unwrap() {
			all = append(all, faultsIn(g, n, err)...)
		}
		return all
	}
	silent := errors.Is(err, connectors.ErrTransient) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
	return []Fault{{Node: n, Problem: g.Hide(err.Error()), Outage: silent && !hasSetup}}
}

// checkSetup returns the faults that keep a run from starting. An outage is only logged, since the connectors wait for
// it to end.
func (p *Pipeline) checkSetup(ctx context.Context) error {
	var errs []error
	for _, f := range Check(ctx, p.options) {
		if f.Outage {
			p.shard.Logger.Info("could not check the other side; continuing", "error", f.Error())
		} else if !f.passable {
			errs = append(errs, f)
		}
	}
	return errors.Join(errs...)
}

// Cleanup removes what the runs of a pipeline have left on the systems behind its sources, such as a
// replication slot, and returns a sentence for each thing. Further sentences name what remains of
// sources that were renamed or removed. It requires only Graph.
func Cleanup(ctx context.Context, o Options) (removed []string, err error) {
	o.setDefaults()
	for _, n := range o.Graph.Nodes {
		if n.Kind != dsl.Source || n.Source.Cleanup == nil {
			continue
		}
		things, failed := n.Source.Cleanup(ctx, o.env(n))
		for _, thing := range things {
			removed = append(removed, o.Graph.Hide(fmt.Sprintf("source %s: %s", n.Name, thing)))
		}
		for _, f := range faultsIn(o.Graph, n, failed) {
			err = errors.Join(err, f)
		}
	}
	if err != nil { // the leftovers could belong to the sources whose cleanup has failed
		return removed, err
	}
	remaining, err := leftovers(ctx, o)
	return append(removed, remaining...), err
}

// leftovers returns a sentence for each thing that renamed or removed sources have left behind. It omits duplicates,
// since several sources may use the same server.
func leftovers(ctx context.Context, o Options) (all []string, err error) {
	for _, n := range o.Graph.Nodes {
		if n.Kind != dsl.Source || n.Source.Leftovers == nil {
			continue
		}
		things, failed := n.Source.Leftovers(ctx, o.env(n))
		for _, thing := range things {
			if thing = o.Graph.Hide(thing); !slices.Contains(all, thing) {
				all = append(all, thing)
			}
		}
		for _, f := range faultsIn(o.Graph, n, failed) {
			err = errors.Join(err, f)
		}
	}
	return all, err
}

// checkChangefeedClaims returns a fault for each changefeed that needs the same exclusive resource on a server as an
// earlier changefeed.
func checkChangefeedClaims(ctx context.Context, o Options) (found []Fault) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	feeds, claimed := o.Graph.Changefeeds(), map[string]*dsl.Node{}
	for _, feed := range feeds {
		n := feed.Members[0]
		if len(feeds) == 1 || n.Source.Changefeed.Claim == nil {
			continue
		}
		switch claim, err := n.Source.Changefeed.Claim(ctx, o.env(n)); {
		case err != nil: // the source's own check reports it
		case claimed[claim] == nil:
			claimed[claim] = n
		default:
			found = append(found, Fault{
				Node: n, Problem: o.Graph.Hide(fmt.Sprintf("it needs %s, and so does source %s, which reaches the server in another way", claim, claimed[claim].Name)),
				Fix: "give both the same address, so that they are read as one changefeed",
			})
		}
	}
	return found
}
