package dataflow

import (
	"bytes"
	"context"
	"maps"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/sinkwatermark"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators/columnar"
)

const (
	// askEvery is how often a reader asks for a writer's committed watermark, while a split waits for it.
	askEvery = 250 * time.Millisecond
	// askQuietEvery is how often it asks while none of its rows waits, and for how long a split must be quiet before that.
	askQuietEvery = time.Second
	// goneAfter is how long a writer without one must have written nothing before it holds nothing back. It may be
	// deleted or on another cluster, but it may also be hidden by ACLs, or in its first commit.
	goneAfter = 10 * time.Second
	// retryMissedAfter is how seldom it asks for such a writer, since a broker logs each request that it denies.
	retryMissedAfter = 2 * time.Second
	// maxWriters is how many a source remembers, besides those that a split waits for. Any producer can name one.
	maxWriters = 1000
)

// topicWriters asks the log how far the pipelines have come that write a source's topic, once for all its splits.
type topicWriters struct {
	source connector.WatermarkSource
	wakeup wait.Signal

	mu     sync.Mutex
	byName map[sinkwatermark.Writer]*topicWriter
}

// topicWriter is what a source knows of one writer.
type topicWriter struct {
	tagged   int64     // the watermark in the tag that was read last
	taggedAt time.Time // when that was
	missedAt time.Time // when the log last had no watermark of it
	wanted   bool      // by a split, since the last question
	answer   *writerAnswer
	highest  *writerAnswer // the first with the highest committed watermark, apart from the end of input
}

// writerAnswer says that no row behind a watermark follows some positions.
type writerAnswer struct {
	asked     time.Time
	watermark int64
	ends      map[int32][]byte
}

// appliesTo reports whether a split has read all that precedes the watermark. a can be nil.
func (a *writerAnswer) appliesTo(partition int32, position []byte) bool {
	return a != nil && a.ends[partition] != nil && bytes.Compare(position, a.ends[partition]) >= 0
}

// writer returns the entry of a writer; w.mu is held.
func (w *topicWriters) writer(name sinkwatermark.Writer) *topicWriter {
	if w.byName[name] == nil {
		maps.DeleteFunc(w.byName, func(_ sinkwatermark.Writer, old *topicWriter) bool { return len(w.byName) > maxWriters && !old.wanted })
		w.byName[name] = &topicWriter{tagged: columnar.MinTime, taggedAt: time.Now()}
	}
	return w.byName[name]
}

// saw notes a tag that a split has read, and returns the writer's highest answer so far, or nil.
func (w *topicWriters) saw(tag sinkwatermark.Tag, now time.Time) *writerAnswer {
	w.mu.Lock()
	defer w.mu.Unlock()
	writer := w.writer(tag.Writer)
	writer.tagged, writer.taggedAt = tag.Watermark, now
	return writer.highest
}

// latest returns the last answer for a writer, or nil. It asks for another unless that one is younger than maxAge.
func (w *topicWriters) latest(name sinkwatermark.Writer, maxAge time.Duration) *writerAnswer {
	w.mu.Lock()
	defer w.mu.Unlock()
	writer := w.writer(name)
	if writer.answer == nil || time.Since(writer.answer.asked) >= maxAge {
		writer.wanted = true
		w.wakeup.Notify()
	}
	return writer.answer
}

// run answers until ctx ends. It ignores errors: the readers report a log that cannot be reached.
func (w *topicWriters) run(ctx context.Context) error {
	for {
		select {
		case <-w.wakeup:
		case <-ctx.Done():
			return nil
		}
		for _, name := range w.takeWanted() {
			_, _ = w.ask(ctx, name)
		}
		if err := wait.For(ctx, askEvery); err != nil {
			return nil
		}
	}
}

func (w *topicWriters) takeWanted() (names []sinkwatermark.Writer) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for name, writer := range w.byName {
		if writer.wanted {
			writer.wanted = false
			names = append(names, name)
		}
	}
	return names
}

// ask renews a writer's answer, and returns it.
func (w *topicWriters) ask(ctx context.Context, name sinkwatermark.Writer) (_ *writerAnswer, err error) {
	w.mu.Lock()
	writer := w.writer(name)
	known := *writer
	w.mu.Unlock()
	a := &writerAnswer{asked: time.Now(), watermark: known.tagged}
	gone := a.asked.Sub(known.taggedAt) >= goneAfter
	if gone {
		a.watermark = columnar.MaxTime
	}
	if gone || a.asked.Sub(known.missedAt) >= retryMissedAfter {
		id, err := w.source.CommitID(ctx, name.Pipeline)
		if err != nil {
			return nil, err
		}
		if committed, found := sinkwatermark.CommittedIn(id)[name.Target]; found {
			a.watermark = committed
		} else {
			known.missedAt = a.asked
		}
	}
	if a.ends, err = w.source.Ends(ctx); err != nil { // after the watermark, so that they include all rows before it
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	writer.answer, writer.missedAt = a, known.missedAt
	if a.watermark != columnar.MaxTime && (writer.highest == nil || a.watermark > writer.highest.watermark) {
		writer.highest = a
	}
	return a, nil
}
