package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/log"
)

// blind is a Cluster that does not show its topics' configurations, as to a user without
// that right. If unnamed, it does not say which records it refuses either.
type blind struct {
	Cluster
	unnamed bool
}

func (b blind) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp, err := b.Cluster.Request(ctx, req)
	if r, ok := resp.(*kmsg.DescribeConfigsResponse); ok {
		for i := range r.Resources {
			r.Resources[i].ErrorCode, r.Resources[i].Configs = kerr.TopicAuthorizationFailed.Code, nil
		}
	}
	return resp, err
}

func (b blind) Broker(id int32) kmsg.Requestor { return blindBroker{b, b.Cluster.Broker(id)} }

type blindBroker struct {
	b  blind
	to kmsg.Requestor
}

func (b blindBroker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp, err := b.to.Request(ctx, req)
	if r, ok := resp.(*kmsg.ProduceResponse); ok && b.b.unnamed {
		for i := range r.Topics {
			for j := range r.Topics[i].Partitions {
				r.Topics[i].Partitions[j].ErrorRecords = nil
			}
		}
	}
	return resp, err
}

// ways are a node as producers with and without the right to read configurations see it.
func ways(t *testing.T) map[string]Cluster {
	cluster := openNode(t).Session(log.SessionOptions{ClientID: "test"})
	return map[string]Cluster{"known": cluster, "unknown": blind{cluster, false}, "unnamed": blind{cluster, true}}
}

func TestAppendAllStopsAtEachRefusedRecord(t *testing.T) {
	t.Parallel()
	c, ctx, rng := newTestClient(ways(t)["known"]), testwait.Context(t), random(t)
	configs := map[string]string{"max.message.bytes": "2000", "cleanup.policy": "compact", "message.timestamp.after.max.ms": "1000"}
	if err := c.EnsureTopics(ctx, TopicSpec{Name: "t", Partitions: 2, Configs: configs}); err != nil {
		t.Fatal(err)
	}
	var messages []Message
	var want [2][]string
	var bad, refused []int
	for i := range 500 {
		m := Message{Partition: int32(i / 7 % 2), TimestampMs: 1000, Key: fmt.Append(nil, i), Value: fmt.Appendf(nil, "%0*d", rng.IntN(400), i)}
		switch bad = append(bad, i); rng.IntN(20) {
		case 0:
			m.Key = nil
		case 1:
			m.Key, m.Value, m.Headers = []byte("k"), nil, []Header{{Key: []byte("h"), Value: make([]byte, 1998)}}
		case 2:
			m.TimestampMs = time.Now().Add(time.Hour).UnixMilli()
		default:
			bad, want[m.Partition] = bad[:len(bad)-1], append(want[m.Partition], string(m.Value))
		}
		messages = append(messages, m)
	}
	p := c.NewProducer(ProducerOptions{})
	defer p.Close()
	for next := 0; next < len(messages); next++ {
		n, err := p.AppendAll("t", messages[next:])
		if next += n; errors.Is(err, ErrRecordRefused) {
			refused = append(refused, next)
		}
		if errors.Is(err, ErrRecordTooLarge) && !strings.Contains(err.Error(), "it has 2000 bytes") {
			t.Errorf("the size is wrong: %v", err)
		}
	}
	if err := p.Flush(ctx); err != nil || !slices.Equal(refused, bad) {
		t.Fatalf("refused %v, want %v: %v", refused, bad, err)
	}
	for partition, want := range want {
		if got, _ := readAll(t, c, ReadCommitted, TopicPartition{"t", int32(partition)}, 0); !slices.Equal(got, want) {
			t.Errorf("partition %d has %d records, want %d in their order", partition, len(got), len(want))
		}
	}
}

// Records of 16 kB and more overfilled batches, since room was looked at after the
// append: a pipeline repeated its epoch forever. The records of a topic with a small
// max.message.bytes did the same at any size.
func TestBatchesFitTheirTopic(t *testing.T) {
	t.Parallel()
	for name, cluster := range ways(t) {
		t.Run(name, func(t *testing.T) {
			c, ctx, rng := newTestClient(cluster), testwait.Context(t), random(t)
			topics := map[string]int{"large-" + name: 1 << 20, "small-" + name: 20_000}
			for topic, most := range topics {
				if err := c.EnsureTopics(ctx, TopicSpec{Name: topic, Partitions: 1, Configs: map[string]string{"max.message.bytes": fmt.Sprint(most)}}); err != nil {
					t.Fatal(err)
				}
				p := c.NewTxnProducer(TxnOptions{TransactionalID: topic})
				defer p.Close()
				if err := p.Init(ctx); err != nil {
					t.Fatal(err)
				}
				var want []string
				for i := range testseed.Size(40, 150) {
					size := 1 + rng.IntN(most-200)
					if i%2 == 0 {
						size = 1 + rng.IntN(most/20)
					}
					v := strings.Repeat(string(rune('a'+i%26)), size)
					want = append(want, v)
					if err := p.Append(topic, 0, 1000, nil, []byte(v)); err != nil {
						t.Fatal(err)
					}
				}
				if err := p.Flush(ctx); err != nil {
					t.Fatal(err)
				}
				if err := p.End(ctx, true); err != nil {
					t.Fatal(err)
				}
				got, _ := readAll(t, c, ReadCommitted, TopicPartition{topic, 0}, 0)
				if len(got) != len(want) {
					t.Fatalf("%s: %d of %d records", topic, len(got), len(want))
				}
				for i := range want {
					if got[i] != want[i] {
						t.Fatalf("%s: record %d differs", topic, i)
					}
				}
			}
		})
	}
}

// One record that a topic never takes is told from those around it, at once where the
// topic's configuration is known, and by the broker's error where not.
func TestRefusedRecordsAreNamed(t *testing.T) {
	now := time.Now().UnixMilli()
	large := bytes.Repeat([]byte("x"), 60_000)
	for name, cluster := range ways(t) {
		for kind, bad := range map[string]struct {
			configs    map[string]string
			at         int64
			key, value []byte
			want       error
		}{
			"large":  {map[string]string{"max.message.bytes": "50000"}, now, []byte("k"), large, ErrRecordTooLarge},
			"ahead":  {nil, now + 5*3_600_000, []byte("k"), []byte("bad"), ErrRecordRefused},
			"old":    {map[string]string{"message.timestamp.before.max.ms": "3600000"}, now - 5*3_600_000, []byte("k"), []byte("bad"), ErrRecordRefused},
			"no key": {map[string]string{"cleanup.policy": "compact"}, now, nil, []byte("bad"), ErrRecordRefused},
		} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				c, ctx := newTestClient(cluster), testwait.Context(t)
				topic := strings.ReplaceAll(name+"-"+kind, " ", "-")
				if err := c.EnsureTopics(ctx, TopicSpec{Name: topic, Partitions: 1, Configs: bad.configs}); err != nil {
					t.Fatal(err)
				}
				p := c.NewProducer(ProducerOptions{})
				defer p.Close()
				var err error
				for i := range 90 {
					if i == 40 {
						err = p.Append(topic, 0, bad.at, bad.key, bad.value)
					}
					if err := p.Append(topic, 0, now, []byte("k"), fmt.Append(nil, i)); err != nil {
						t.Fatal(err)
					}
				}
				flushed := p.Flush(ctx)
				if name == "known" {
					if !errors.Is(err, bad.want) || flushed != nil {
						t.Fatalf("Append said %v, Flush %v; want %v and nil", err, flushed, bad.want)
					}
					if got, _ := readAll(t, c, ReadCommitted, TopicPartition{topic, 0}, 0); len(got) != 90 {
						t.Fatalf("%d records were written", len(got))
					}
					return
				}
				var refused *RefusedRecords
				if err != nil || !errors.Is(flushed, bad.want) || !errors.As(flushed, &refused) {
					t.Fatalf("Append said %v, Flush %v; want nil and %v", err, flushed, bad.want)
				}
				if len(refused.Records) != 1 || !bytes.Equal(refused.Records[0].Key, bad.key) || !bytes.Equal(refused.Records[0].Value, bad.value) {
					t.Fatalf("%d records are named, the first is %.20q", len(refused.Records), refused.Records[0].Value)
				}
			})
		}
	}
}

// Without the right to read configurations, a topic with many large records would have
// to refuse each of them in a transaction of its own.
func TestSizeLimitIsLearnedFromOneRejection(t *testing.T) {
	c, ctx := newTestClient(ways(t)["unknown"]), testwait.Context(t)
	if err := c.EnsureTopics(ctx, TopicSpec{Name: "t", Partitions: 1, Configs: map[string]string{"max.message.bytes": "50000"}}); err != nil {
		t.Fatal(err)
	}
	p := c.NewTxnProducer(TxnOptions{TransactionalID: "x"})
	defer p.Close()
	if err := p.Init(ctx); err != nil {
		t.Fatal(err)
	}
	if err := p.Append("t", 0, 0, nil, make([]byte, 60_000)); err != nil {
		t.Fatal(err)
	}
	if err := p.Flush(ctx); !errors.Is(err, ErrRecordTooLarge) {
		t.Fatal(err)
	}
	if err := p.End(ctx, false); err != nil {
		t.Fatal(err)
	}
	if err := p.Append("t", 0, 0, nil, make([]byte, 60_001)); !errors.Is(err, ErrRecordTooLarge) {
		t.Errorf("a larger record: %v", err)
	}
	if err := p.Append("t", 0, 0, nil, make([]byte, 49_000)); err != nil {
		t.Error(err)
	}
	if err := p.Flush(ctx); err != nil {
		t.Error(err)
	}
}

// A worker whose clock was a day ahead exited with "timestamp … is not between -9223370238213623008 and …".
func TestRefusalOfThePresentNamesTheClock(t *testing.T) {
	if got := blameClock("out of range", time.Now().UnixMilli()); !strings.HasPrefix(got, "out of range; this machine's clock says 2") {
		t.Errorf("of the present: %q", got)
	}
	if got := blameClock("out of range", time.Now().Add(24*time.Hour).UnixMilli()); got != "out of range" {
		t.Errorf("of a time that the caller has chosen: %q", got)
	}
}

func TestEveryBatchHasItsHeader(t *testing.T) {
	t.Parallel()
	for name, cluster := range ways(t) {
		c, ctx := newTestClient(cluster), testwait.Context(t)
		if err := c.EnsureTopics(ctx, TopicSpec{Name: name, Partitions: 1, Configs: map[string]string{"max.message.bytes": "2000"}}); err != nil {
			t.Fatal(err)
		}
		header := func() Header { return Header{Key: []byte("h"), Value: []byte("v")} }
		p := c.NewProducer(ProducerOptions{})
		_, err := p.AppendAll(name, slices.Repeat([]Message{{TimestampMs: 1, Value: make([]byte, 300), BatchHeader: header}}, 40))
		if err := errors.Join(err, p.Flush(ctx), p.Close()); err != nil {
			t.Fatal(err)
		}
		f := c.NewFetcher(FetcherOptions{})
		defer f.Close()
		got, err := f.Open(TopicPartition{Topic: name}, 0).Next(ctx)
		if err != nil || len(got.Batches) < 7 {
			t.Fatalf("%s: %v, %v", name, got, err)
		}
		for i, batch := range got.Batches {
			var it Records
			var headers []string
			it.Reset(&Fetched{Batches: [][]byte{batch}})
			for n := 0; it.Next(); n++ {
				for h := it.Headers(); h.Next(); {
					headers = append(headers, fmt.Sprintf("%d %s=%s", n, h.Key, h.Value))
				}
			}
			want := "0 h=v"
			if i > 0 && name != "known" { // the broker has made it split one batch
				want = "0 h=+v"
			}
			if !slices.Equal(headers, []string{want}) {
				t.Errorf("%s: batch %d has the headers %q, want %q", name, i, headers, want)
			}
		}
	}
}
