package shuffle

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/kafka/client"
)

const topic = "p.exchange"

// sender is one of two shards.
type sender struct {
	t *testing.T
	*Writer
	txn *client.TxnProducer
}

func newShards(t *testing.T) (*client.Client, [2]sender) {
	t.Parallel()
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(4, topic))
	noError(t, err)
	t.Cleanup(broker.Close)
	cl, err := kgo.NewClient(kgo.SeedBrokers(broker.ListenAddrs()...))
	noError(t, err)
	t.Cleanup(cl.Close)
	c := client.New(client.FromKgo(cl), client.Options{})
	var all [2]sender
	for shard := range all {
		txn := c.NewTxnProducer(client.TxnOptions{TransactionalID: fmt.Sprint("p/", shard)})
		noError(t, txn.Init(t.Context()))
		t.Cleanup(func() { _ = txn.Close() })
		all[shard] = sender{t, NewWriter(topic, shard, len(all)), txn}
	}
	return c, all
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (s sender) Append(topic string, partition int32, ms int64, key, value []byte) error {
	return s.txn.Append(topic, partition, ms, key, value)
}

// send writes a message to shard 0, in an open transaction.
func (s sender) send(epoch uint64, message string) {
	noError(s.t, s.Send(s, epoch, 0, []byte(message)))
	noError(s.t, s.txn.Flush(s.t.Context()))
}

func (s sender) end(epoch uint64, commit bool) {
	noError(s.t, s.EndEpoch(s, epoch, fmt.Append(nil, "barrier ", s.sender)))
	noError(s.t, s.txn.Flush(s.t.Context()))
	noError(s.t, s.txn.End(s.t.Context(), commit))
}

type collected []string

func (*collected) Begin(uint64) error { return nil }

func (c *collected) Take(_ int64, message []byte) error {
	*c = append(*c, string(message))
	return nil
}

// expect reads an epoch of shard 0 with a new reader, and returns the position after it.
func expect(t *testing.T, c *client.Client, from Offsets, epoch uint64, want ...string) Offsets {
	t.Helper()
	r := NewReader(c, topic, 0, 2, from)
	defer r.Close()
	var got collected
	barriers, next, err := r.Read(t.Context(), epoch, &got)
	noError(t, err)
	if !slices.Equal(got, want) || string(bytes.Join(barriers, []byte(", "))) != "barrier 0, barrier 1" {
		t.Fatalf("epoch %d has %.40q and %q, want %.40q", epoch, got, barriers, want)
	}
	return next
}

// With one partition, the fast shard's open transaction would hide the slow one's barrier for ever.
func TestAnOpenEpochHidesNoEarlierOne(t *testing.T) {
	c, shards := newShards(t)
	fast, slow := shards[0], shards[1]
	fast.send(1, "a")
	fast.end(1, true)
	fast.send(2, "c")
	slow.send(1, "b")
	slow.end(1, true)
	at := expect(t, c, Offsets{}, 1, "a", "b")
	fast.end(2, true)
	slow.end(2, true)
	expect(t, c, at, 2, "c")
}

func TestAbortedAttemptsAreSkipped(t *testing.T) {
	c, shards := newShards(t)
	shards[0].end(1, true)
	shards[1].send(1, "aborted")
	shards[1].end(1, false)
	shards[1].send(1, "committed")
	shards[1].end(1, true)
	expect(t, c, Offsets{}, 1, "committed")
}

func TestLargeMessagesArriveWhole(t *testing.T) {
	c, shards := newShards(t)
	var want []string
	for _, size := range []int{partBytes - 1, partBytes, partBytes + 1, 5 * partBytes} {
		want = append(want, string(bytes.Repeat([]byte("0123456"), size)[:size]))
		shards[len(want)%2].send(1, want[len(want)-1])
	}
	if sent := shards[0].Sent(); sent != 6*partBytes {
		t.Errorf("shard 0 has sent %d bytes", sent)
	}
	shards[0].end(1, true)
	shards[1].end(1, true)
	expect(t, c, Offsets{}, 1, want...)
}

func TestARecordOfAnotherEpochIsAnError(t *testing.T) {
	c, shards := newShards(t)
	shards[0].end(1, true)
	r := NewReader(c, topic, 0, 2, Offsets{})
	defer r.Close()
	if _, _, err := r.Read(t.Context(), 3, new(collected)); !errors.Is(err, ErrRecord) {
		t.Fatalf("got %v", err)
	}
}

// A shard that is slow to read the last epoch of a layout finds the next layout's first behind it.
func TestWhatFollowsAnEpochIsNoPartOfIt(t *testing.T) {
	c, shards := newShards(t)
	shards[0].end(1, true)
	shards[1].end(1, true)
	shards[1].send(5, "later")
	shards[1].end(5, true)
	expect(t, c, Offsets{}, 1)
}

func TestTrimKeepsWhatIsUnread(t *testing.T) {
	c, shards := newShards(t)
	for epoch := range uint64(3) {
		shards[1].send(epoch, fmt.Sprint(epoch))
		shards[0].end(epoch, true)
		shards[1].end(epoch, true)
		if epoch == 0 {
			noError(t, Trim(t.Context(), c, topic, 0, expect(t, c, Offsets{}, 0, "0")))
		}
	}
	even := client.TopicPartition{Topic: topic}
	starts, err := c.ListOffsets(t.Context(), client.Earliest, even)
	noError(t, err)
	expect(t, c, expect(t, c, Offsets{starts[even], 0}, 1, "1"), 2, "2")
}

func FuzzRecord(f *testing.F) {
	f.Add(append(header{isBarrier, 300, 1}.append(nil), "barrier"...))
	f.Add(append(header{continues, 300, 0}.append(nil), "part"...))
	f.Fuzz(func(t *testing.T, value []byte) {
		n := epochRead{epoch: 300, handler: new(collected), parts: make([][]byte, 2), barriers: make([][]byte, 2), missing: 2}
		if err := n.handleRecord(client.TopicPartition{}, 0, value); err != nil && !errors.Is(err, ErrRecord) {
			t.Fatal(err)
		}
	})
}
