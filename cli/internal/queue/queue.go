// Package queue takes records from a topic as a member of a share group (KIP-932), for consume --share.
package queue

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/wait"
)

const (
	// fetchWait is short because the member asks one leader at a time, so an idle one delays the others.
	fetchWait = 25 * time.Millisecond
	// pollWait is how long Take waits for a record.
	pollWait = 250 * time.Millisecond
	// minRenewal bounds the rate of renewals if a lock has all but expired on arrival.
	minRenewal = 100 * time.Millisecond
)

// Options configures a Member.
type Options struct {
	Group, Topic string
	// Batch is the most records that the member holds at a time.
	Batch int32
	// Unconfirmed is called, on another goroutine, if an acknowledgement fails.
	Unconfirmed func(client.TopicPartition, error)
	// Refused is called by Take, at most once a minute, while the member waits for renewed credentials.
	Refused func(error)
}

// Member is a member of a share group. It is not safe for concurrent use.
//
// Each record that a member acquires loses one of its few delivery attempts, even if nobody looks at it.
// So a Member fetches only during Take, and renews its locks for as long as a delivery takes.
type Member struct {
	conn    *client.Connection
	kgo     *kgo.Client
	refused func(error)
	warned  time.Time // when refused was last called
	batch   int
	fetches fetchCounter
	builder record.Builder
	records client.Records
}

// Join starts to join the group, on connections of its own. The caller must call Leave.
func Join(conn *client.Connection, o Options) (m *Member, err error) {
	m = &Member{conn: conn, refused: o.Refused, batch: int(o.Batch)}
	m.kgo, err = conn.NewKgo(kgo.ShareGroup(o.Group), kgo.ConsumeTopics(o.Topic), kgo.WithHooks(&m.fetches),
		kgo.ShareMaxRecords(o.Batch), kgo.ShareMaxRecordsStrict(), kgo.FetchMaxWait(fetchWait),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			for _, r := range results {
				if r.Err != nil {
					o.Unconfirmed(client.TopicPartition{Topic: r.Topic, Partition: r.Partition}, r.Err)
				}
			}
		}))
	return m, err
}

// Take waits briefly for records, accepts each one for which deliver succeeds, and returns their number.
// After an error the caller must leave, since another Take would accept the rest.
func (m *Member) Take(ctx context.Context, deliver func(client.TopicPartition, *client.Records) error) (accepted int, err error) {
	polling, cancel := context.WithTimeout(ctx, pollWait)
	defer cancel()
	fetched := m.kgo.PollRecords(polling, m.batch)
	if held := fetched.Records(); len(held) > 0 {
		accepted, err = m.deliverAll(ctx, held, deliver)
		m.fetches.Store(0)
		if accepted > 0 {
			m.kgo.MarkAcks(kgo.AckAccept, held[:accepted]...)
			if m.kgo.FlushAcks(ctx) != nil {
				return accepted, errors.New("the brokers have not confirmed the last records, which may be delivered again")
			}
		}
	}
	for _, failed := range fetched.Errors() {
		switch {
		case err != nil || errors.Is(failed.Err, polling.Err()):
		case !m.conn.AwaitsRenewal(failed.Err):
			err = failed.Err
		case time.Since(m.warned) >= time.Minute:
			m.warned = time.Now()
			m.refused(failed.Err)
		}
	}
	return accepted, err
}

// Idle returns about how long the leaders have had no record for the member. The time in which
// it waits for its assignment, or for a connection, does not count.
func (m *Member) Idle() time.Duration { return time.Duration(m.fetches.Load()) * fetchWait }

// Leave releases the records that were not accepted, and leaves the group.
func (m *Member) Leave() { m.kgo.Close() }

func (m *Member) deliverAll(ctx context.Context, held []*kgo.Record, deliver func(client.TopicPartition, *client.Records) error) (delivered int, err error) {
	ctx, cancel := context.WithCancel(ctx)
	var renewing sync.WaitGroup
	defer renewing.Wait()
	defer cancel()
	renewing.Go(func() {
		for pause := max(time.Until(held[0].AcquisitionDeadline())/3, minRenewal); wait.For(ctx, pause) == nil; {
			m.kgo.MarkAcks(kgo.AckRenew, held...)
			_ = m.kgo.FlushAcks(ctx) // fails only with ctx
		}
	})
	for i, r := range held {
		if err := deliver(client.TopicPartition{Topic: r.Topic, Partition: r.Partition}, m.convert(r)); err != nil {
			return i, err
		}
	}
	return len(held), nil
}

// convert returns r as the log's own type, whose headers exist only inside a batch. It is valid until the next call.
func (m *Member) convert(r *kgo.Record) *client.Records {
	headers := make([]record.KV, len(r.Headers))
	for i, h := range r.Headers {
		headers[i] = record.KV{Key: []byte(h.Key), Value: h.Value}
	}
	m.builder.Reset()
	m.builder.Append(0, nil, nil, headers)
	c := &m.records
	c.Reset(&client.Fetched{Batches: [][]byte{m.builder.Finish(record.Plain())}})
	c.Next()
	c.Offset = r.Offset
	c.Timestamp = r.Timestamp.UnixMilli()
	c.Key = r.Key
	c.Value = r.Value
	return c
}

// fetchCounter counts the responses to ShareFetch.
type fetchCounter struct{ atomic.Int64 }

// OnBrokerE2E implements kgo.HookBrokerE2E.
func (c *fetchCounter) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, e kgo.BrokerE2E) {
	if kmsg.Key(key) == kmsg.ShareFetch && e.Err() == nil {
		c.Add(1)
	}
}
