package pipelines

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/console/internal/api"
)

const (
	// rowsInterval is how often a stream looks for new rows.
	rowsInterval = 250 * time.Millisecond
	// finalWait is how long the last step waits for the log. The console closes its streams soon after.
	finalWait = 1500 * time.Millisecond
)

var errRestart = &api.End{Reason: "restart", Detail: "the pipeline has restarted"}

type sendFunc = func(event string, v any) error

// repeat calls step at each interval, and a final time at shutdown, so that a page is left with
// the pipeline's outcome.
func repeat(ctx context.Context, interval time.Duration, step func(ctx context.Context, final bool) error) error {
	err := api.Every(ctx, interval, func() error { return step(ctx, false) })
	if context.Cause(ctx) == api.ErrShutdown {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finalWait)
		defer cancel()
		return step(ctx, true)
	}
	return err
}

func (s *Resource) watchList(r *api.Request) (any, error) {
	return api.Stream(func(ctx context.Context, send sendFunc) error {
		return repeat(ctx, statsInterval, func(ctx context.Context, _ bool) error { return send("pipelines", s.list(ctx, r)) })
	}), nil
}

// watcher is the event stream of one pipeline. It carries everything that a page shows, because
// a browser opens only six connections to a host.
type watcher struct {
	resource *Resource
	caller   *api.Request
	local    *run // nil if the pipeline runs elsewhere

	// The rows that the caller wants.
	port     *dsl.Edge
	results  *dsl.Node
	rejected bool

	tap                         *engine.Tap
	resultsAfter, rejectedAfter uint64
	steps                       int
}

func (s *Resource) watch(r *api.Request) (any, error) {
	w := &watcher{resource: s, caller: r, local: s.local(r)}
	if _, err := s.get(r.Context(), r); err != nil {
		return nil, err
	}
	return api.Stream(w.stream), w.parseQuery()
}

func (w *watcher) parseQuery() (err error) {
	query := w.caller.URL.Query()
	edgeID := query.Get("tap")
	nodeID := query.Get("results")
	rejected := query.Get("rejected")
	if w.rejected, err = strconv.ParseBool(cmp.Or(rejected, "false")); err != nil {
		return api.Errorf(http.StatusBadRequest, "rejected is %.40q: use true or false", rejected)
	}
	if edgeID == "" && nodeID == "" && !w.rejected {
		return nil
	}
	if w.local, err = w.resource.readable(w.caller); err != nil {
		return err
	}
	if edgeID != "" {
		port, err := w.local.port(edgeID)
		if err != nil {
			return err
		}
		w.port = &port
	}
	if nodeID != "" {
		w.results, err = w.local.resultsNode(nodeID)
	}
	return err
}

func (w *watcher) stream(ctx context.Context, send sendFunc) error {
	if w.port != nil {
		w.tap, _ = w.local.pipeline.Monitor().Tap(*w.port) // the port comes from its graph
		defer w.tap.Close()
	}
	return repeat(ctx, rowsInterval, func(ctx context.Context, final bool) error {
		defer func() { w.steps++ }()
		if w.resource.local(w.caller) != w.local {
			return errRestart
		}
		if final || w.steps%int(statsInterval/rowsInterval) == 0 {
			if err := w.sendStats(ctx, send); err != nil {
				return err
			}
		}
		return w.sendRows(ctx, send)
	})
}

func (w *watcher) sendStats(ctx context.Context, send sendFunc) error {
	p, err := w.resource.get(ctx, w.caller)
	if err != nil {
		return err
	}
	return send("pipeline", p)
}

// sendRows checks the caller's rights anew, as a broker does for each fetch. The first events are
// sent even if empty, for their columns.
func (w *watcher) sendRows(ctx context.Context, send sendFunc) error {
	if w.tap == nil && w.results == nil && !w.rejected {
		return nil
	}
	err := mayRead(ctx, w.caller, w.local)
	if err != nil {
		return err
	}
	offer := func(event string, rows int, v any) {
		if err == nil && (rows > 0 || w.steps == 0) {
			err = send(event, v)
		}
	}
	if w.tap != nil {
		sample := w.tap.Next()
		offer("tap", len(sample.Rows)+int(sample.Skipped), newRows(sample))
	}
	if w.results != nil {
		sample, _ := w.local.pipeline.Monitor().Results(w.results, w.resultsAfter)
		w.resultsAfter = sample.Cursor
		offer("results", len(sample.Rows)+int(sample.Skipped), newRows(sample))
	}
	if w.rejected {
		rows := w.local.pipeline.Monitor().Rejected(w.rejectedAfter)
		if len(rows) > 0 {
			w.rejectedAfter = rows[len(rows)-1].Seq
		}
		offer("rejected", len(rows), newRejected(rows))
	}
	return err
}
