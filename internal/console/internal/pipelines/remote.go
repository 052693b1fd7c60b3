package pipelines

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/run/pipeview"
)

// StatusUnknown is the state of a pipeline about which the log has not answered.
const StatusUnknown engine.Status = "unknown"

// remote is what the log knows of a pipeline.
type remote struct {
	Pipeline
	observer *engine.Observer
	position int64 // the sum of its committed offsets
	err      error // why the figures are missing
}

// readRemote returns those of the named pipelines that the caller can see. It can return some with an error.
// It continues with the observers of earlier trends.
func readRemote(ctx context.Context, cluster client.Cluster, names []string, earlier map[string]trend) (all []*remote, err error) {
	var reading sync.WaitGroup
	for _, name := range names {
		p := &remote{observer: cmp.Or(earlier[name].observer, engine.Observe(name))}
		all = append(all, p)
		reading.Go(func() {
			var o engine.Overview
			if o, p.err = p.observer.Overview(ctx, cluster); p.err == nil {
				p.Pipeline, p.position = pipeview.Of(name, o), o.Offsets
			} else {
				p.Pipeline = Pipeline{Name: name, State: StatusUnknown, Warning: p.err.Error(), History: []pipeview.Point{}}
			}
		})
	}
	reading.Wait()
	all = slices.DeleteFunc(all, func(p *remote) bool {
		return errors.Is(p.err, client.ErrNotAuthorized) || errors.Is(p.err, engine.ErrUnknownPipeline)
	})
	for _, p := range all {
		err = cmp.Or(err, p.err)
	}
	return all, err
}
