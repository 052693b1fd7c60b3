package importer

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log"
)

// reads are the only requests that the source may get.
var reads = []kmsg.Key{
	kmsg.Metadata, kmsg.Fetch, kmsg.ListOffsets, kmsg.DescribeConfigs, kmsg.ListConfigResources, kmsg.ListGroups, kmsg.DescribeGroups,
	kmsg.FindCoordinator, kmsg.OffsetFetch, kmsg.DescribeShareGroupOffsets, kmsg.DescribeACLs, kmsg.DescribeClientQuotas, kmsg.DescribeUserSCRAMCredentials,
}

var compact = []string{"cleanup.policy=compact", "segment.ms=1000", "min.cleanable.dirty.ratio=0", "delete.retention.ms=60000"}

// site is a log in memory, as a test's own clients and the import see it.
type site struct {
	*testing.T
	*client.Client
	node    *log.Node
	session client.Cluster // the import's
	// tamper, if not nil, gets each response to the import, and can change or lose it.
	tamper   func(kmsg.Request, kmsg.Response) error
	readOnly bool
}

// move is two logs in virtual time.
type move struct {
	*testing.T
	from, to *site
	said     []string
}

func inVirtualTime(t *testing.T, test func(m *move)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := &move{T: t, from: newSite(t, log.Options{}), to: newSite(t, log.Options{})}
		m.from.readOnly = true
		test(m)
	})
}

func (m *move) importer(topics ...string) *Importer {
	return New(m.from, m.to, Options{Topics: topics, Notify: func(text string) { m.said = append(m.said, text) }})
}

func (m *move) copy() error { return m.importer().Copy(m.Context(), false) }

func (m *move) verify() error {
	_, err := m.importer().Verify(m.Context())
	return err
}

func (m *move) cutOver() error {
	_, err := m.importer().CutOver(m.Context(), agree)
	return err
}

func agree(Moved) error { return nil }

// wantEqual compares what consumers get from both sides.
func (m *move) wantEqual(topics ...string) {
	m.Helper()
	for _, name := range topics {
		for _, level := range []client.Isolation{client.ReadUncommitted, client.ReadCommitted} {
			equal(m, m.to.consume(name, level), m.from.consume(name, level))
		}
	}
	must(m, m.verify())
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func fails(t testing.TB, err error, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Fatalf("got %v, want an error with %q", err, part)
		}
	}
}

func equal[T comparable](t testing.TB, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("got  %v\nwant %v", got, want)
	}
}

func newSite(t *testing.T, o log.Options) *site {
	o.DataDir = "log"
	if o.FS == nil {
		o.FS = vfstest.NewMem()
	}
	o.Sync = log.SyncOS
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	o.Authorize, o.SuperUsers = true, []string{"User:ANONYMOUS"}
	node, err := log.Open(t.Context(), o)
	must(t, err)
	s := &site{T: t, node: node, Client: client.New(node.Session(log.SessionOptions{}), client.Options{})}
	s.session = node.Session(log.SessionOptions{ClientID: clusterapi.ImportClient})
	t.Cleanup(s.close)
	return s
}

func (s *site) close() { must(s, s.node.Close(context.Background())) }

func (s *site) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return watched{s, s.session}.Request(ctx, req)
}

func (s *site) Broker(id int32) kmsg.Requestor { return watched{s, s.session.Broker(id)} }

type watched struct {
	*site
	to kmsg.Requestor
}

func (w watched) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if meta, ok := req.(*kmsg.MetadataRequest); ok && meta.Topics != nil || w.readOnly && !slices.Contains(reads, kmsg.Key(req.Key())) {
		w.Errorf("this request can change the cluster: %#v", req)
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	resp, err := w.to.Request(ctx, req)
	if err == nil && w.tamper != nil {
		err = w.tamper(req, resp)
	}
	return resp, err
}

func (s *site) send(req kmsg.Request) kmsg.Response {
	s.Helper()
	resp, err := s.Cluster().Broker(1).Request(s.Context(), req)
	must(s, err)
	return resp
}

func first(topic string) client.TopicPartition { return client.TopicPartition{Topic: topic} }

func (s *site) create(name string, partitions int32, settings ...string) {
	s.Helper()
	spec := client.TopicSpec{Name: name, Partitions: partitions, Configs: map[string]string{}}
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		spec.Configs[key] = value
	}
	must(s, s.CreateTopics(s.Context(), spec))
}

// admin returns an Importer whose target is s, for its requests.
func (s *site) admin() *Importer {
	im := New(nil, s.Cluster(), Options{})
	_, err := im.target.refresh(s.Context())
	must(s, err)
	return im
}

func (s *site) set(kind kmsg.ConfigResourceType, name, key, value string) error {
	return s.admin().alterConfigs(s.Context(), kind, name, false, configs{key: {value: value}}.set(key)...)
}

func (s *site) config(kind kmsg.ConfigResourceType, name, key string) string {
	all, err := s.admin().target.describeConfigs(s.Context(), kind, []string{name})
	must(s, err)
	return all[name][key].value
}

func (s *site) commit(g group, topic string, o offset) {
	g.offsets = offsets{first(topic): o}
	must(s, s.admin().copyOffsets(s.Context(), &g))
}

func (s *site) committed(g group, topic string) offset {
	all, err := s.admin().target.offsets(s.Context(), &g)
	must(s, err)
	return all[first(topic)]
}

type producer interface {
	AppendAll(topic string, messages []client.Message) (int, error)
	Flush(context.Context) error
}

// batch writes records such as "a=1 b", where b is a tombstone.
func (s *site) batch(p producer, tp client.TopicPartition, records string) error {
	var messages []client.Message
	for field := range bytes.FieldsSeq([]byte(records)) {
		key, value, _ := bytes.Cut(field, []byte("="))
		messages = append(messages, client.Message{Partition: tp.Partition, TimestampMs: time.Now().UnixMilli(), Key: key, Value: value})
	}
	_, err := p.AppendAll(tp.Topic, messages)
	must(s, err)
	return p.Flush(s.Context())
}

func (s *site) tryWrite(tp client.TopicPartition, records string) error {
	p := s.NewProducer(client.ProducerOptions{})
	defer p.Close()
	return s.batch(p, tp, records)
}

func (s *site) write(topic string, batches ...string) {
	s.Helper()
	for _, records := range batches {
		must(s, s.tryWrite(first(topic), records))
	}
}

// begin writes records in a transaction of a new producer.
func (s *site) begin(topic, records string) (end func(commit bool)) {
	p := s.NewTxnProducer(client.TxnOptions{TransactionalID: topic + records})
	s.Cleanup(func() { p.Close() })
	must(s, p.Init(s.Context()))
	must(s, s.batch(p, first(topic), records))
	return func(commit bool) {
		must(s, p.End(s.Context(), commit))
		time.Sleep(time.Second) // for the marker
	}
}

// inject sends one batch with the tag of an import.
func (s *site) inject(name string, end, offset, producerID int64) error {
	var b record.Builder
	b.Append(time.Now().UnixMilli(), fmt.Append(nil, "k", offset), []byte("v"), nil)
	raw := b.Finish(record.Header{ProducerID: producerID})
	record.SetBaseOffset(raw, offset)
	im := s.admin()
	p := &partition{topic: &topic{}, to: replica{TopicPartition: first(name), topicID: im.target.layout.Load().topics[name].id, end: end}}
	im.produce(s.Context(), write{p, raw, offset + 1})
	return p.to.err
}

// consume returns the bounds and records of each partition, as an ordinary consumer gets them.
func (s *site) consume(topic string, level client.Isolation) string {
	s.Helper()
	described, err := s.DescribeTopic(s.Context(), topic)
	must(s, err)
	var words []string
	reader := logrange.Reader{Client: s.Client, Options: client.FetcherOptions{Isolation: level}}
	for _, tp := range logrange.Partitions(topic, len(described.Partitions)) {
		starts, ends, err := logrange.Bounds(s.Context(), s.Client, client.LastStable, tp)
		must(s, err)
		words = append(words, fmt.Sprintf("[%d,%d)", starts[tp], ends[tp]))
		must(s, reader.ReadPartition(testwait.Context(s), tp, starts[tp], ends[tp], func(r *client.Records) error {
			words = append(words, fmt.Sprintf("%d:%s=%s", r.Offset, r.Key, r.Value))
			return nil
		}))
	}
	return strings.Join(words, " ")
}
