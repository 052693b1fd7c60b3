package eventtime

import (
	"bytes"
	"maps"
	"time"

	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/operators/columnar"
)

const (
	// goneAfter is how long a writer without a committed watermark must have written nothing before it holds nothing back:
	// ten seconds. It may be deleted or on another cluster, but it may also be hidden by ACLs, or in its first commit.
	goneAfter = 10 * time.Second
	// retryMissedAfter is how seldom the log is asked about such a writer, since a broker logs each request that it denies.
	retryMissedAfter = 2 * time.Second
	// maxWriters is how many writers a source remembers, besides the wanted writers. Any producer can name a writer.
	maxWriters = 1000
)

// Writers is what a source knows about the pipelines that write its topic. All its splits share it, so that the log is
// asked once for all. The zero value is ready to use.
//
// A split that waits marks its writer as wanted. The caller takes the wanted writers, puts a Question about each to the
// log, and passes the result to Answer.
type Writers struct {
	byName map[sinkwatermark.Writer]*writer
}

type writer struct {
	header   int64     // the watermark in the header that was read last
	headerAt time.Time // when that header was read
	missedAt time.Time // when the log last had no watermark of the writer
	wanted   bool      // by a split, since the last question
	latest   *Answer
	highest  *Answer // the first answer with the highest committed watermark, apart from the end of input
}

// Question is a request for a writer's committed watermark.
type Question struct {
	// ReadsCommit is set if the caller must look for the watermark in the writer's last commit.
	ReadsCommit bool

	writer   *writer
	asked    time.Time
	fallback int64 // the watermark if the log has none
}

// Answer says that no row behind a watermark follows some positions. It does not change.
type Answer struct {
	asked     time.Time
	watermark int64
	ends      map[int32][]byte
}

// appliesTo reports whether a split has read all that precedes the watermark. a can be nil.
func (a *Answer) appliesTo(at Read) bool {
	return a != nil && a.ends[at.Partition] != nil && bytes.Compare(at.Position, a.ends[at.Partition]) >= 0
}

func (w *Writers) find(name sinkwatermark.Writer, now time.Time) *writer {
	if w.byName == nil {
		w.byName = map[sinkwatermark.Writer]*writer{}
	}
	if w.byName[name] == nil {
		maps.DeleteFunc(w.byName, func(_ sinkwatermark.Writer, old *writer) bool { return len(w.byName) > maxWriters && !old.wanted })
		w.byName[name] = &writer{header: columnar.MinTime, headerAt: now}
	}
	return w.byName[name]
}

// recordHeader records a header that a split has read, and returns its writer's highest answer so far, or nil.
func (w *Writers) recordHeader(header sinkwatermark.HeaderValue, now time.Time) *Answer {
	found := w.find(header.Writer, now)
	found.header, found.headerAt = header.Watermark, now
	return found.highest
}

// latest returns the last answer about a writer, or nil. It marks the writer as wanted unless that answer is younger than maxAge.
func (w *Writers) latest(name sinkwatermark.Writer, maxAge time.Duration, now time.Time) (a *Answer, wanted bool) {
	found := w.find(name, now)
	wanted = found.latest == nil || maxAge == 0 || now.Sub(found.latest.asked) >= maxAge
	found.wanted = found.wanted || wanted
	return found.latest, wanted
}

// TakeWanted returns the writers that splits have wanted since the last call.
func (w *Writers) TakeWanted() (names []sinkwatermark.Writer) {
	for name, found := range w.byName {
		if found.wanted {
			found.wanted = false
			names = append(names, name)
		}
	}
	return names
}

// Ask begins a question about a writer.
func (w *Writers) Ask(name sinkwatermark.Writer, now time.Time) Question {
	found := w.find(name, now)
	q := Question{ReadsCommit: now.Sub(found.missedAt) >= retryMissedAfter, writer: found, asked: now, fallback: found.header}
	if now.Sub(found.headerAt) >= goneAfter {
		q.ReadsCommit, q.fallback = true, columnar.MaxTime
	}
	return q
}

// Answer ends a question. committed is nil if the log has no watermark of the writer. ends has the end position of each
// partition, and must be read after the watermark, so that it includes all rows before that watermark.
func (w *Writers) Answer(q Question, committed *int64, ends map[int32][]byte) *Answer {
	a := &Answer{asked: q.asked, watermark: q.fallback, ends: ends}
	if committed != nil {
		a.watermark = *committed
	} else if q.ReadsCommit {
		q.writer.missedAt = q.asked
	}
	q.writer.latest = a
	if highest := q.writer.highest; a.watermark != columnar.MaxTime && (highest == nil || a.watermark > highest.watermark) {
		q.writer.highest = a
	}
	return a
}
