package queries

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/console/internal/child"
	"github.com/millrace/millrace/internal/console/internal/slots"
	"github.com/millrace/millrace/internal/db/pgcatalog"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/wait"
)

const (
	// maxLightBytes bounds the SQL that the console parses for a session. Drivers' queries of the catalog have a few KiB.
	maxLightBytes = 64 << 10
	// minLightMemoryBytes is what a query needs for its buffers.
	minLightMemoryBytes = 128 << 20
	// checkWaitingEvery is how often a statement that has used up its time looks for others that wait.
	checkWaitingEvery = 100 * time.Millisecond
)

// errHeavy means that a statement must run in a slot after all.
var errHeavy = errors.New("the statement is too heavy for its process")

// lightKind is a kind of statement that names no sink. The kinds take turns, so a health check does not wait for a whole queue.
type lightKind struct {
	name string
	// timeout is how long the statement can run while others wait.
	timeout time.Duration
}

var (
	constantKind = &lightKind{"constant", time.Second}     // it has no FROM
	computedKind = &lightKind{"computed", time.Second / 4} // it reads functions or VALUES
	catalogKind  = &lightKind{"catalog", 3 * time.Second}
)

// light runs health checks, queries of the catalog and other statements that name no sink, so that they wait for no slot.
// It has one process, which holds no rows. It is safe for concurrent use.
//
// Such a statement can be slow too. If it keeps others waiting, or needs more memory, it starts again in a slot.
type light struct {
	slot      *slots.Pool
	processes processes
}

// lightKindOf returns nil for a statement that needs a slot.
func lightKindOf(s *Statement) *lightKind {
	if len(s.SQL) > maxLightBytes {
		return nil
	}
	defer func() { _ = recover() }() // a fault of the parser must end only a child
	parameters := make([]*syntax.Parameter, len(s.Parameters))
	for i := range parameters {
		parameters[i] = &syntax.Parameter{Null: true}
	}
	tree, err := syntax.ParseWith(s.SQL, parameters)
	switch {
	case err != nil: // the child reports it
		return constantKind
	case slices.ContainsFunc(tree.Inputs, func(source *syntax.Source) bool { return !pgcatalog.LooksLikeRelation(source) }):
		return nil
	case len(tree.Inputs) > 0:
		return catalogKind
	case tree.Query.Select != nil && tree.Query.Select.From == nil:
		return constantKind
	}
	return computedKind
}

// run waits for the process, and returns a statement's result or errHeavy.
func (l *light) run(ctx context.Context, q *query) (*result, error) {
	if err := l.slot.Wait(ctx, q.light.name+" "+q.user); err != nil {
		return nil, err
	}
	defer l.slot.Release()
	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	watching.Go(func() {
		for pause := q.light.timeout; wait.For(ctx, pause) == nil; pause = checkWaitingEvery {
			if l.slot.HasWaiting() {
				cancel(child.ErrPreempted)
			}
		}
	})
	j := q.job
	j.Limits.MemoryBytes = max(j.Limits.MemoryBytes/4, min(j.Limits.MemoryBytes, minLightMemoryBytes))
	found, err := l.processes.run(ctx, j, q.access)
	if err == child.ErrMemory || err == child.ErrPreempted {
		return nil, errHeavy
	}
	return found, err
}
