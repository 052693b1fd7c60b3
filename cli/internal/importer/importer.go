// Package importer moves the topics of a Kafka or Millrace cluster into a Millrace cluster, at the same offsets.
// It is a client of both, parses no flags and prints nothing.
//
//	im := importer.New(source, target, importer.Options{Notify: notify})
//	err := im.Plan(ctx)
//	err = im.Copy(ctx, false)
//	moved, err := im.CutOver(ctx, confirm)
package importer

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/wait"
)

const (
	// parallel is how many fetches are under way at once. With fetchBytes it bounds the memory.
	parallel = 6
	// retryTimeout covers a fail-over or a restart, and noticeAfter is when the user hears of the wait.
	retryTimeout = 2 * time.Minute
	noticeAfter  = 5 * time.Second
)

var retryDelays = wait.Backoff{First: 20 * time.Millisecond, Max: time.Second}

// Options configures an Importer.
type Options struct {
	Topics topicname.Patterns
	// Notify gets each sentence about what is left out, refused or waited for. Calls do not overlap.
	Notify func(text string)
}

// Importer moves one cluster into another. Only Progress may be called concurrently.
//
// It keeps no state of its own, so it can be killed at any point, and several can run at once:
//
//  1. It only reads the source.
//  2. It changes only topics whose import.source names the source's topic. They get that config when they are created.
//  3. A partition's position is its log end at the target. Each write states that end, so none is applied twice.
//  4. The cut-over removes import.source after all else is done.
type Importer struct {
	source, target *side
	opts           Options
	topics         []*topic // as of the last survey, by name

	mu       sync.Mutex
	notified map[string]bool
	progress map[string]*Progress
}

// New returns an Importer. The caller has made sure that target is Millrace, since other brokers ignore the
// tag of an import, and connects to it as clusterapi.ImportClient. source may be nil for Abandon.
func New(source, target client.Cluster, o Options) *Importer {
	return &Importer{
		source: &side{name: "source", cluster: source}, target: &side{name: "target", cluster: target},
		opts: o, notified: map[string]bool{}, progress: map[string]*Progress{},
	}
}

// selects reports whether the patterns include a topic.
func (im *Importer) selects(name string) bool { return im.opts.Topics.Selects(name) }

// notify passes on a sentence, unless it has done so before.
func (im *Importer) notify(format string, args ...any) {
	const maxNotified = 1 << 14
	text := fmt.Sprintf(format, args...)
	im.mu.Lock()
	defer im.mu.Unlock()
	if im.notified[text] {
		return
	}
	if len(im.notified) == maxNotified {
		clear(im.notified)
	}
	im.notified[text] = true
	im.opts.Notify(text)
}

// retry repeats attempt while it fails with a transient error, for at most retryTimeout.
func (im *Importer) retry(ctx context.Context, attempt func() error) error {
	var since time.Time
	for n := 0; ; n++ {
		err := attempt()
		if n == 0 {
			since = time.Now()
		}
		if !transient(err) || time.Since(since) > retryTimeout {
			return err
		}
		if err := wait.For(ctx, retryDelays.Delay(n)); err != nil {
			return err
		}
		if time.Since(since) > noticeAfter {
			im.notify("trying again: %v", err)
		}
	}
}

func transient(err error) bool { return errors.Is(err, client.ErrRetriable) || kerr.IsRetriable(err) }

// inParallel calls do for each item, and returns when all calls have.
func inParallel[T any](items []T, do func(T)) {
	var workers sync.WaitGroup
	var taken atomic.Int64
	for range min(parallel, len(items)) {
		workers.Go(func() {
			for n := taken.Add(1); n <= int64(len(items)); n = taken.Add(1) {
				do(items[n-1])
			}
		})
	}
	workers.Wait()
}
