package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/wait"
)

const (
	// overdueAfter is how long a request may take before its broker is suspect, and the time
	// between two checks.
	overdueAfter = 500 * time.Millisecond
	// metadataTimeout bounds a Metadata request that nobody may be waiting for any more.
	metadataTimeout = 30 * time.Second
	// metadataCopies bounds the brokers that are asked the same question.
	metadataCopies = 6
)

// anyBroker stands for the broker of a request that kgo routes itself.
const anyBroker = -1

// watchdog frees requests from a broker that has vanished without closing its connections.
// It is safe for concurrent use.
//
// Timeouts cannot do that: a Produce may rightly take half a minute, a JoinGroup longer. But
// the cluster notices a lost broker within seconds and drops it from its metadata. So while
// a request is overdue, the watchdog keeps asking for the list of brokers. kgo then closes
// its connections to those that are gone and looks coordinators up again. The dialer
// ends the connections that kgo would keep waiting on.
//
// kgo cannot be interrupted while it connects, so nothing waits for the watchdog's own
// requests. They end after metadataTimeout or with the kgo client.
type watchdog struct {
	cl      *kgo.Client
	dialer  *dialer // nil if cl has its own
	renewal renewal

	mu       sync.Mutex
	askedAt  time.Time
	brokers  []kmsg.MetadataResponseBroker
	listedAt time.Time // when the request that returned brokers was sent
}

// do sends a request through to, and cancels it if the broker leaves the cluster.
func (w *watchdog) do(ctx context.Context, broker int32, to kmsg.Requestor, req kmsg.Request) (kmsg.Response, error) {
	watched, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	began := time.Now()
	overdue := time.AfterFunc(overdueAfter, func() {
		for watched.Err() == nil {
			if w.check(broker, began) {
				cancel(fmt.Errorf("broker %d has left the cluster: %w", broker, ErrRetriable))
			}
			_ = wait.For(watched, overdueAfter/4)
		}
	})
	defer overdue.Stop()
	resp, err := to.Request(watched, req)
	if err != nil && ctx.Err() == nil {
		err = cmp.Or(context.Cause(watched), err)
	}
	if err != nil && strings.Contains(err.Error(), "broker is too old") { // kgo exports no sentinel
		err = fmt.Errorf("%w (%s): %w", ErrUnsupported, kmsg.NameForKey(req.Key()), err)
	}
	return resp, w.renewal.classify(err)
}

// check renews the list of brokers if it is due, and reports whether a list from after since
// lacks the broker.
func (w *watchdog) check(broker int32, since time.Time) (gone bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if now := time.Now(); now.Sub(w.askedAt) >= overdueAfter && w.hasChoice() {
		w.askedAt = now
		go w.listBrokers(now)
	}
	return broker != anyBroker && w.listedAt.After(since) &&
		!slices.ContainsFunc(w.brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == broker })
}

func (w *watchdog) hasChoice() bool { return len(w.cl.DiscoveredBrokers()) > 1 }

func (w *watchdog) listBrokers(now time.Time) {
	resp, err := w.ask(kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}})
	if err != nil {
		return
	}
	w.dialer.hangUp(now.Add(-overdueAfter/2), resp.Brokers)
	w.mu.Lock()
	defer w.mu.Unlock()
	if now.After(w.listedAt) {
		w.brokers, w.listedAt = resp.Brokers, now
	}
}

// ask sends req to the next broker in turn. It is not cancelled when another answers first,
// because kgo would close the connection under other requests.
func (w *watchdog) ask(req kmsg.MetadataRequest) (*kmsg.MetadataResponse, error) {
	ctx, cancel := context.WithTimeout(context.Background(), metadataTimeout)
	defer cancel()
	return req.RequestWith(ctx, w.cl)
}

// metadata sends req to one more broker whenever it is overdue, and returns the first answer.
func (w *watchdog) metadata(ctx context.Context, req *kmsg.MetadataRequest) (kmsg.Response, error) {
	if !w.hasChoice() {
		resp, err := w.cl.Request(ctx, req)
		return resp, w.renewal.classify(err)
	}
	type answer struct {
		resp kmsg.Response
		err  error
	}
	answers := make(chan answer, metadataCopies)
	own := *req
	own.Topics = slices.Clone(req.Topics)
	for sent := 0; ; sent++ {
		if sent < metadataCopies {
			go func() {
				resp, err := w.ask(own)
				answers <- answer{resp, err}
			}()
		}
		select {
		case a := <-answers:
			if errors.Is(a.err, context.DeadlineExceeded) {
				return nil, fmt.Errorf("no broker has answered in %v: %w", metadataTimeout, ErrRetriable)
			}
			return a.resp, w.renewal.classify(a.err)
		case <-time.After(overdueAfter):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}
