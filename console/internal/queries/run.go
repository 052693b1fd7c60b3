package queries

import (
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/console/internal/api"
	"github.com/millrace/millrace/console/internal/child"
	"github.com/millrace/millrace/console/internal/logpipe"
)

const (
	// maxAge is the age beyond which no answer is shared. It is the pause of a dashboard.
	maxAge = 5 * time.Second
	// maxClockLag replaces it for a query that can depend on the time, unless its request accepts more.
	maxClockLag = time.Second
	// smallAnswerBytes is the size up to which an answer moves to memory, where it can outlive its requests.
	smallAnswerBytes = 1 << 20
)

// run is one execution of a query, with the rights of the request that has started it.
type run struct {
	key     string // "" if no other request can join it
	user    string
	behind  bool // it waits behind other queries of its user
	cancel  context.CancelFunc
	hasSlot atomic.Bool

	requests, downloads int // guarded by runs.mu

	// These are set before begun is closed.
	begun  chan struct{}
	began  time.Time
	inputs inputs // nil if they are unknown

	// These are set before done is closed.
	done  chan struct{}
	err   error
	reads logpipe.Reads
	notes []string
	size  int64
	body  []byte     // a small answer
	dir   *child.Dir // has a large one; otherwise nil
}

// fit is what a request can do with the run of another.
type fit int

const (
	fits      fit = iota
	differs       // it needs a run of its own, which others can join
	forbidden     // the same, but its refusal must not displace the others' answer
)

// await waits until the run has ended with what q would get by itself, or until it is clear that it will not.
// If ctx ends, the result means nothing.
func (r *run) await(ctx context.Context, q *query) fit {
	if !closes(ctx, r.begun) || r.inputs == nil {
		return differs
	}
	checking, cancel := context.WithTimeout(ctx, q.job.Limits.shortcutTimeout())
	defer cancel()
	if !r.inputs.every(func(in *input) bool { return in.allows(checking, q) }) {
		return forbidden
	}
	samePolicies := r.inputs.every(func(in *input) bool { return in.samePolicy(checking, q.cluster) })
	if !samePolicies || !r.isRecent(checking, q) || !closes(ctx, r.done) {
		return differs
	}
	if p, ok := errors.AsType[*api.Problem](r.err); ok && p.Status == http.StatusForbidden { // its own visitor has lost a right
		return differs
	}
	if !r.reads.Within(r.inputs.topics()) || !r.reads.SameSchemas(ctx, q.registry) {
		return differs
	}
	return fits
}

// isRecent reports whether the run is as new as q demands, or has read the same records as a new one would.
func (r *run) isRecent(ctx context.Context, q *query) bool {
	switch age := q.arrived.Sub(r.began); {
	case age < q.maxAge:
		return true
	case age > maxAge, age > maxClockLag && q.usesClock():
		return false
	}
	return r.inputs.every(func(in *input) bool { return in.unchanged(ctx, q.cluster) })
}

// takeAnswer takes over the directory in which a child has left its answer.
func (r *run) takeAnswer(dir *child.Dir) error {
	path := filepath.Join(dir.Path, answerFile)
	info, err := os.Stat(path)
	if err == nil && info.Size() > smallAnswerBytes {
		r.dir, r.size = dir, info.Size()
		return nil
	}
	defer dir.Remove()
	r.body, err = os.ReadFile(path)
	r.size = int64(len(r.body))
	return err
}

// closes waits for a channel, and returns false if ctx ends first.
func closes(ctx context.Context, c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	case <-ctx.Done():
		return false
	}
}
