package statuslog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/engine/internal/membership"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/query/outputs"
)

const (
	// longPoll is how long a broker may hold a fetch of Follow. The broker answers at once when a record arrives.
	longPoll = 5 * time.Second
	// MaxText is the most bytes of an error or a reason in a record.
	MaxText = 4 << 10
)

// Topic reads and writes the status topic of a pipeline. It is safe for concurrent use, and needs no closing.
type Topic struct {
	pipeline string
	at       client.TopicPartition

	mu          sync.Mutex
	id          [16]byte
	resets      int // how often the board was cleared; a read that began before a reset fails
	board       Board
	outdated    map[string]outputs.Mark // Before of each outputs.Outdated, by key; kept outside board, which is copied often
	pause, hold Order                   // the board's orders as of the last time that the topic was read to its end
	changed     chan struct{}           // closed and replaced when the pause or the hold changes
}

// NewTopic returns a Topic for a pipeline's status topic. It reads nothing yet.
func NewTopic(pipeline string) *Topic {
	return &Topic{
		pipeline: pipeline, at: client.TopicPartition{Topic: pipeline + topicname.StatusSuffix},
		board: newBoard(), outdated: map[string]outputs.Mark{}, changed: make(chan struct{}),
	}
}

// Name returns the topic's name.
func (t *Topic) Name() string { return t.at.Topic }

// Spec returns the topic's settings. Compaction skips the active segment, and every reader begins at the start,
// so segments are small. Managed services that refuse such a small segment.bytes accept segment.ms.
func (t *Topic) Spec() client.TopicSpec {
	return client.TopicSpec{
		Name: t.Name(), Partitions: 1, Configs: map[string]string{"cleanup.policy": "compact"},
		Tuning: map[string]string{"segment.bytes": "1048576", "segment.ms": "14400000", "delete.retention.ms": "3600000"},
	}
}

// Create creates the topic unless it exists.
func (t *Topic) Create(ctx context.Context, c *client.Client) error {
	return t.explain("create", c.EnsureTopics(ctx, t.Spec()))
}

// Board returns a copy of what has been read so far.
func (t *Topic) Board() Board {
	t.mu.Lock()
	defer t.mu.Unlock()
	b := t.board
	b.reports, b.losses = maps.Clone(b.reports), maps.Clone(b.losses)
	return b
}

func (t *Topic) outdatedMarks() map[string]outputs.Mark {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.outdated)
}

// Orders returns the pause and the hold, and a channel that is closed when either changes. An order counts only
// once the topic has been read to its end, since a later record may have ended it.
func (t *Topic) Orders() (pause, hold Order, changed <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.pause, t.hold, t.changed
}

// CatchUp reads all that was written before the call. It fails with client.ErrUnknownTopic if there is no topic.
func (t *Topic) CatchUp(ctx context.Context, c *client.Client) error {
	described, err := c.DescribeTopic(ctx, t.Name())
	if err != nil {
		return t.explain("read", err)
	}
	resets, from := t.resume(described.ID, false)
	ends, err := c.ListOffsets(ctx, client.HighWatermark, t.at)
	if err == nil && from > ends[t.at] { // the log was restored from a backup
		resets, from = t.resume(described.ID, true)
	}
	if err == nil && from < ends[t.at] {
		err = t.read(ctx, c, resets, from, ends[t.at])
	}
	if err == nil {
		t.publishOrders()
	}
	return t.explain("read", err)
}

// Follow reads records as they come, until ctx ends or a request fails. Call CatchUp first.
func (t *Topic) Follow(ctx context.Context, c *client.Client) error {
	t.mu.Lock()
	resets, from := t.resets, t.board.next
	t.mu.Unlock()
	return t.explain("read", t.read(ctx, c, resets, from, -1))
}

// resume returns the offset at which reading continues. It first clears the board if the topic was recreated with
// another ID, or if forget is set.
func (t *Topic) resume(id [16]byte, forget bool) (resets int, from int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.id != id || forget {
		t.id = id
		t.resets++
		t.board = newBoard()
		clear(t.outdated)
	}
	return t.resets, t.board.next
}

// read reads from the offset from up to the offset to. If to is -1, it reads until ctx ends or a request fails.
func (t *Topic) read(ctx context.Context, c *client.Client, resets int, from, to int64) error {
	o := client.FetcherOptions{MaxBytes: 1 << 20, BufferBytes: 4 << 20}
	if to < 0 {
		o.MaxWait = longPoll
	}
	f := c.NewFetcher(o)
	defer f.Close()
	for cursor := f.Open(t.at, from); to < 0 || cursor.Position() < to; {
		got, err := cursor.Next(ctx)
		if gone, ok := errors.AsType[*client.OffsetOutOfRangeError](err); ok && gone.Offset < gone.LogStart {
			cursor.SeekTo(gone.LogStart)
			continue
		}
		if err == nil {
			err = t.apply(resets, got)
		}
		if err != nil {
			return err
		}
		if to < 0 && got.AtEnd {
			t.publishOrders()
		}
	}
	return nil
}

// apply updates the board with the fetched records that no concurrent read has applied yet.
func (t *Topic) apply(resets int, got *client.Fetched) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if resets != t.resets {
		return client.ErrTopicRecreated
	}
	var records client.Records
	for records.Reset(got); records.Next(); {
		if records.Offset < t.board.next {
			continue
		}
		at := Place{string(records.Key), records.Offset, time.UnixMilli(records.Timestamp)}
		t.board.apply(at, records.Value)
		if records.Value == nil {
			delete(t.outdated, at.Key)
		} else if outputs.OutdatedTopic(at.Key) != "" {
			t.outdated[at.Key] = decode[struct{ Before outputs.Mark }](records.Value).Before
		}
	}
	t.board.next = max(t.board.next, got.Next)
	return records.Err()
}

// publishOrders makes Orders return the board's pause and hold, and wakes the callers that wait for a change.
func (t *Topic) publishOrders() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !reflect.DeepEqual(t.pause, t.board.Pause) || !reflect.DeepEqual(t.hold, t.board.Hold) {
		close(t.changed)
		t.pause = t.board.Pause
		t.hold = t.board.Hold
		t.changed = make(chan struct{})
	}
}

// Entry is a record to write. A nil Value deletes the key.
type Entry struct {
	Key   string
	Value any
}

// Write writes entries, in their order.
func (t *Topic) Write(ctx context.Context, c *client.Client, entries ...Entry) error {
	p := c.NewProducer(client.ProducerOptions{})
	defer p.Close()
	return t.write(ctx, p, entries)
}

// write writes entries. After an error the producer must not be used again.
func (t *Topic) write(ctx context.Context, p *client.Producer, entries []Entry) error {
	inTime := context.AfterFunc(ctx, func() { _ = p.Close() }) // only Close ends an Append that waits for the brokers
	err := t.produce(ctx, p, entries)
	if !inTime() {
		return context.Cause(ctx)
	}
	return t.explain("write", err)
}

func (t *Topic) produce(ctx context.Context, p *client.Producer, entries []Entry) error {
	for _, e := range entries {
		var value []byte
		var err error
		if e.Value != nil {
			value, err = json.Marshal(e.Value)
		}
		if err == nil {
			err = p.Append(t.Name(), 0, time.Now().UnixMilli(), []byte(e.Key), value)
		}
		if err != nil {
			return err
		}
	}
	return p.Flush(ctx)
}

// Fail records the error that has ended a run. joined is set if the run had joined the group, which it must have left by
// now.
func (t *Topic) Fail(ctx context.Context, c *client.Client, f Failure, joined bool) error {
	if err := t.Create(ctx, c); err != nil {
		return err
	}
	if !joined && t.CatchUp(ctx, c) == nil { // a Reporter dates the failure of a run that has joined
		f.At = t.Board().unresolvedFailure().firstTime(f.Text, f.At)
	}
	others, _ := membership.Describe(ctx, c, t.pipeline) // if this request is denied, the workers were denied too
	f.Text = Shorten(f.Text)
	f.Fatal = len(others) == 0
	f.Refused = len(others) > 0 && !joined
	return t.Write(ctx, c, Entry{FailureKey, f})
}

// explain names the ACL that a denied operation needs.
func (t *Topic) explain(operation string, err error) error {
	if errors.Is(err, client.ErrNotAuthorized) {
		return fmt.Errorf("that needs %s on the topic %s: %w", operation, t.Name(), err)
	}
	return err
}

// Shorten cuts a text to MaxText bytes.
func Shorten(text string) string {
	if len(text) <= MaxText {
		return text
	}
	return strings.ToValidUTF8(text[:MaxText-len("…")], "") + "…"
}
