package log

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/replica"
)

// memStore is a TierStore that lists in random order.
type memStore struct {
	mu      sync.Mutex
	objects map[string][]byte
	hook    func(ctx context.Context, op, key string) error // runs before each request
}

// errForgotten, from a hook, makes Put succeed without keeping the object.
var errForgotten = errors.New("forgotten")

func newMemStore() *memStore { return &memStore{objects: map[string][]byte{}} }

func storeDown(context.Context, string, string) error { return errors.New("connection refused") }

func storeFrozen(ctx context.Context, _, _ string) error {
	<-ctx.Done()
	return ctx.Err()
}

func (s *memStore) before(hook func(ctx context.Context, op, key string) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hook = hook
}

// enter runs the hook, and returns the objects.
func (s *memStore) enter(ctx context.Context, op, key string) (objects map[string][]byte, err error) {
	s.mu.Lock()
	hook := s.hook
	s.mu.Unlock()
	if hook != nil {
		err = hook(ctx, op, key)
	}
	return s.all(), err
}

func (s *memStore) all() map[string][]byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.objects)
}

// set replaces an object, or with nil removes it.
func (s *memStore) set(key string, content []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.objects[key] = content; content == nil {
		delete(s.objects, key)
	}
}

// keys returns the objects of partitions in order.
func (s *memStore) keys() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.all())), func(key string) bool { return strings.Contains(key, "/marker/") })
}

func (s *memStore) Put(ctx context.Context, key string, size int64, crc32c uint32, open func() io.Reader) error {
	if _, err := s.enter(ctx, "put", key); err == errForgotten {
		return nil
	} else if err != nil {
		return err
	}
	b, err := io.ReadAll(open())
	if err != nil || int64(len(b)) != size || crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)) != crc32c {
		return errors.Join(err, errors.New("bad digest"))
	}
	s.set(key, b)
	return nil
}

func (s *memStore) ReadAt(ctx context.Context, key string, p []byte, off int64) error {
	switch all, err := s.enter(ctx, "get", key); {
	case err != nil:
		return err
	case all[key] == nil:
		return fs.ErrNotExist
	case copy(p, all[key][min(int(off), len(all[key])):]) < len(p):
		return io.EOF
	}
	return nil
}

func (s *memStore) List(ctx context.Context, prefix string, found func(string, int64)) error {
	all, err := s.enter(ctx, "list", prefix)
	for key, b := range all {
		if err == nil && strings.HasPrefix(key, prefix) {
			found(key, int64(len(b)))
		}
	}
	return err
}

func (s *memStore) Delete(ctx context.Context, key string) error {
	_, err := s.enter(ctx, "delete", key)
	if err == nil {
		s.set(key, nil)
	}
	return err
}

func (*memStore) String() string { return "mem" }

// tiering makes a topic upload small objects, and keep nothing else on the disk.
const tiering = "remote.storage.enable=true segment.bytes=1024 retention.ms=-1 local.retention.ms=1"

// tierNode is a lone node with the topic "a", in virtual time. Retention runs each second.
type tierNode struct {
	*Node
	t     *testing.T
	disk  *vfstest.Mem
	store *memStore
	log   *machineLog
}

func onTierNode(t *testing.T, configs string, test func(n *tierNode)) {
	// Pebble pools channels, which must neither enter nor leave virtual time. So these tests are not parallel.
	emptyPools := func() { runtime.GC(); runtime.GC() }
	emptyPools()
	defer emptyPools()
	synctest.Test(t, func(t *testing.T) {
		n := &tierNode{t: t, disk: vfstest.NewMem(), store: newMemStore(), log: &machineLog{t: t, node: 1}}
		n.restart()
		n.must(n.create("a", configs))
		test(n)
	})
}

func (n *tierNode) restart(change ...func(*Options)) {
	if n.Node != nil {
		closeNode(n.t, n.Node)
	}
	n.Node = openNode(n.t, n.disk, slices.Insert(change, 0, func(o *Options) {
		o.Tier, o.RetentionInterval, o.CompactionInterval = n.store, time.Second, time.Second
		o.Logger = slog.New(slog.NewTextHandler(n.log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	})...)
}

func (n *tierNode) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

// equal compares the printed forms.
func (n *tierNode) equal(what string, got, want any) {
	n.t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		n.t.Fatalf("%s: %v, want %v", what, got, want)
	}
}

func (n *tierNode) mentions(err error, text string) {
	n.t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		n.t.Fatalf("%v, want %q", err, text)
	}
}

// pass lets that many retention checks run.
func (n *tierNode) pass(checks int) {
	time.Sleep(time.Duration(checks) * time.Second)
	synctest.Wait()
}

func (n *tierNode) create(name, configs string) error {
	topic := meta.NewTopic{Name: name, Partitions: 1, ReplicationFactor: 1}
	for config := range strings.FieldsSeq(configs) {
		key, value, _ := strings.Cut(config, "=")
		topic.Configs = append(topic.Configs, meta.ConfigValue{Key: key, Value: value})
	}
	return n.outcome(n.meta.CreateTopics(n.t.Context(), meta.CreateTopics{Topics: []meta.NewTopic{topic}}))
}

func (n *tierNode) alter(configs string) error {
	change := meta.ConfigChanges{Topic: meta.TopicRef{Name: "a"}}
	for config := range strings.FieldsSeq(configs) {
		key, value, _ := strings.Cut(config, "=")
		change.Changes = append(change.Changes, meta.ConfigChange{Key: key, Value: value})
	}
	return n.outcome(n.meta.AlterConfigs(n.t.Context(), meta.AlterConfigs{Topics: []meta.ConfigChanges{change}}))
}

func (n *tierNode) outcome(results []meta.TopicResult, err error) error {
	n.must(errors.Join(err, n.replicas.Sync(n.t.Context(), n.meta.Image().Index())))
	return results[0].Err
}

func (n *tierNode) leader() *replica.Partition {
	p, err := n.replicas.PartitionByName("a", 0)
	n.must(err)
	return p
}

func (n *tierNode) faults() error {
	partitions, store := n.replicas.TierFaults()
	return errors.Join(append(partitions, store)...)
}

// paddedBatch has a record of 400 bytes for each timestamp, so two single ones fill a small segment.
func paddedBatch(h record.Header, key string, timestamps ...int64) []byte {
	var b record.Builder
	for _, ms := range timestamps {
		b.Append(ms, []byte(key), make([]byte, 400), nil)
	}
	return b.Finish(h)
}

func producerBatch(producer int64, sequence int32, transactional bool) []byte {
	h := record.Header{LeaderEpoch: -1, ProducerID: producer, BaseSequence: sequence}
	if transactional {
		h.Attributes = record.AttrTransactional
	}
	return paddedBatch(h, "k", time.Now().UnixMilli())
}

func appendTo(t testing.TB, p *replica.Partition, batch []byte) replica.Result {
	t.Helper()
	o := replica.AppendOptions{Acks: replica.AcksAll, LeaderEpoch: -1}
	if h, _ := record.ParseHeader(batch); h.Control() {
		o.Origin = replica.FromCoordinator
	}
	r, err := p.Append(t.Context(), batch, o)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func (n *tierNode) append(batch []byte) replica.Result { return appendTo(n.t, n.leader(), batch) }

func (n *tierNode) write(records int) {
	for range records {
		n.append(paddedBatch(record.Plain(), "k", time.Now().UnixMilli()))
	}
}

func (n *tierNode) trim(before int64) {
	_, err := n.leader().DeleteRecords(n.t.Context(), before)
	n.must(err)
}

// evict waits until the disk has no record.
func (n *tierNode) evict() {
	n.t.Helper()
	for i := 0; i < 100 && n.leader().Size() > 0; i++ {
		n.pass(1)
	}
	n.equal("the local start", n.leader().LocalStart(), n.leader().LogEnd())
}

func (n *tierNode) request(version int16, req kmsg.Request) kmsg.Response {
	req.SetVersion(version)
	resp, err := n.Session(SessionOptions{}).Broker(1).Request(n.t.Context(), req)
	n.must(err)
	return resp
}

func (n *tierNode) fetchRequest(topic string, offset int64) *kmsg.FetchRequest {
	req := fetchRequest(topic, n.meta.Image().TopicByName(topic).ID, offset)
	req.MaxWaitMillis, req.IsolationLevel = 30_000, 1
	return req
}

// read returns the offsets that a read_committed consumer gets from an offset on, and its first error.
func (n *tierNode) read(from int64) (offsets []int64, err error) {
	for from < n.leader().LastStable() {
		r := fetched(n.request(12, n.fetchRequest("a", from)).(*kmsg.FetchResponse))
		if r.ErrorCode != 0 || len(r.RecordBatches) == 0 {
			return offsets, kerr.ErrorForCode(r.ErrorCode)
		}
		aborted := map[int64]bool{}
		for rest := r.RecordBatches; len(rest) > 0; {
			h, _ := record.ParseHeader(rest)
			for ; len(r.AbortedTransactions) > 0 && r.AbortedTransactions[0].FirstOffset <= h.LastOffset(); r.AbortedTransactions = r.AbortedTransactions[1:] {
				aborted[r.AbortedTransactions[0].ProducerID] = true
			}
			if c, _ := record.ParseControl(rest[:h.Size()]); h.Control() && c.Marker == record.Abort {
				delete(aborted, h.ProducerID)
			}
			n.must(record.Each(rest[:h.Size()], func(r *record.Record) bool {
				if !h.Control() && !aborted[h.ProducerID] && r.Offset >= from {
					offsets = append(offsets, r.Offset)
				}
				return true
			}))
			from, rest = h.LastOffset()+1, rest[h.Size():]
		}
	}
	return offsets, nil
}

func (n *tierNode) reads(from int64, want []int64, wantErr error) {
	n.t.Helper()
	got, err := n.read(from)
	n.equal(fmt.Sprint("the records from ", from), []any{got, err}, []any{want, wantErr})
}

func (n *tierNode) listOffset(timestamp int64) kmsg.ListOffsetsResponseTopicPartition {
	req := &kmsg.ListOffsetsRequest{ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{
		{Topic: "a", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: timestamp, CurrentLeaderEpoch: -1}}}}}
	return n.request(11, req).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
}

func offsetsBetween(from, to int64) (offsets []int64) {
	for ; from < to; from++ {
		offsets = append(offsets, from)
	}
	return offsets
}
