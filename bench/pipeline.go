package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"

	_ "github.com/millrace/millrace/connectors/topic"
	_ "github.com/millrace/millrace/operators/builtin"
)

// guarantee is a pipeline's delivery guarantee.
type guarantee bool

const (
	exactlyOnce guarantee = false
	atLeastOnce guarantee = true
)

// addRegistry gives a pipeline the schema registry of its log, if the revision has one.
var addRegistry = func(*engine.Options) error { return nil }

// millrace runs the pipeline of c in this process until it has read and committed n events.
func (b *fixture) millrace(ctx context.Context, c comparison, input, output string, n int, g guarantee) error {
	p, closer, err := b.open(fmt.Sprintf(c.yaml, b.unique("bench"), input, output), g, c.watch)
	if err != nil {
		return err
	}
	n += c.moreRows
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	unfinished := func(s engine.Stats) bool { return c.pending != nil && c.pending(s) || s.RowsIn < int64(n) }
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		for ctx.Err() == nil && unfinished(p.Stats()) {
			time.Sleep(time.Millisecond)
		}
		time.Sleep(c.drain)
		cancel()
	}()
	err = p.Run(ctx)
	cancel()
	<-watched
	if err = errors.Join(err, closer()); err != nil {
		return err
	}
	if got := p.Stats(); got.RowsIn != int64(n) || got.Errors > 0 || got.Late > 0 && !c.allowsLate {
		return fmt.Errorf("the pipeline read %d rows, %d late and %d errors, want %d rows", got.RowsIn, got.Late, got.Errors, n)
	}
	if c.ended != nil {
		c.ended(p.Stats())
	}
	return nil
}

// open opens a pipeline on the fixture's node; closer also removes its state. For watch, see
// comparison.
func (b *fixture) open(yaml string, g guarantee, watch string) (p *engine.Pipeline, closer func() error, err error) {
	graph, err := dsl.Parse("bench.yaml", []byte(yaml), dsl.Catalog{})
	if err != nil {
		return nil, nil, err
	}
	state := filepath.Join(b.data, "state", graph.Name)
	options := engine.Options{Graph: graph, Cluster: b.session, StateDir: state, AtLeastOnce: bool(g)}
	if err := addRegistry(&options); err != nil {
		return nil, nil, err
	}
	if p, err = engine.Open(options); err != nil {
		return nil, nil, err
	}
	stopWatching := func() error { return nil }
	if watch != "" {
		if stopWatching, err = b.watch(graph, p, watch); err != nil {
			return nil, nil, errors.Join(err, p.Close())
		}
	}
	return p, func() error { return errors.Join(stopWatching(), p.Close(), os.RemoveAll(state)) }, nil
}
