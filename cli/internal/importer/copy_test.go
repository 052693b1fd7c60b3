package importer

import (
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/storage/dirstore"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log"
)

const ofTopic = kmsg.ConfigResourceTypeTopic

var foreign = clusterapi.ImportSourceKey + "=" + clusterapi.ImportSource{Cluster: "other", Topic: [16]byte{1}}.String()

// fill gives a source one of everything.
func (s *site) fill() (topics []string) {
	s.create("orders", 2, "retention.ms=-1")
	s.write("orders", "a=1 b=2 c=3")
	aborted, committed := s.begin("orders", "d=4"), s.begin("orders", "e=5")
	aborted(false)
	committed(true)
	must(s, s.DeleteRecords(s.Context(), first("orders"), 1)) // within a batch
	s.create("emptied", 1, "message.timestamp.type=LogAppendTime")
	s.write("emptied", "a=1 b=2")
	must(s, s.DeleteRecords(s.Context(), first("emptied"), 2))
	s.create("table", 1, compact...)
	s.write("table", "a=1", "b=1 c=1", "a=2 b=2")
	time.Sleep(2 * time.Minute)
	equal(s, s.consume("table", client.ReadCommitted), "[0,5) 2:c=1 3:a=2 4:b=2")
	return []string{"orders", "emptied", "table"}
}

func TestRecordsKeepTheirOffsets(t *testing.T) {
	inVirtualTime(t, func(m *move) {
		topics := m.from.fill()
		must(m, m.importer().Plan(m.Context()))
		fails(m, m.verify(), "topic orders is missing")
		must(m, m.copy())
		m.wantEqual(topics...)
		equal(m, m.to.consume("orders", client.ReadCommitted), "[1,7) 1:b=2 2:c=3 4:e=5 [0,0)")
		fails(m, m.to.tryWrite(first("orders"), "x=1"), "is being imported", "POLICY_VIOLATION")
		must(m, m.cutOver())
		m.to.write("orders", "f=6 g=7 h=8") // with the producer ID and the sequences of the source's first batch
		equal(m, m.to.consume("orders", client.ReadCommitted), "[1,10) 1:b=2 2:c=3 4:e=5 7:f=6 8:g=7 9:h=8 [0,0)")
		must(m, m.verify())

		m.from.write("orders", "late=1")
		m.from.write("emptied", "late=1")
		must(m, m.copy())
		fails(m, m.verify(), "different records at offset 7: look for a producer", "2 to 3 at the source, and 2 to 2 at the target: look for a producer")
	})
}

func TestFollow(t *testing.T) {
	inVirtualTime(t, func(m *move) {
		m.from.create("orders", 1, "retention.bytes=5000000")
		var down atomic.Bool
		m.from.tamper = func(kmsg.Request, kmsg.Response) error {
			if down.Load() {
				return io.EOF
			}
			return nil
		}
		ended := make(chan error, 1)
		go func() { ended <- m.importer().Copy(m.Context(), true) }()
		time.Sleep(time.Second)
		down.Store(true)
		time.Sleep(2 * retryTimeout)
		down.Store(false)
		m.from.create("later", 2*maxShared)
		m.from.write("later", "a=1")
		must(m, m.from.GrowTopic(m.Context(), "orders", 2))
		must(m, m.from.tryWrite(client.TopicPartition{Topic: "orders", Partition: 1}, "b=2"))
		time.Sleep(2 * time.Second)
		must(m, m.from.set(ofTopic, "orders", "retention.bytes", "-1"))
		fails(m, m.verify(), "retention.bytes=-1 at the source, and 5000000 at the target")
		time.Sleep(configInterval)
		m.wantEqual("orders", "later")
		must(m, m.cutOver())
		must(m, <-ended)
	})
}

// MirrorMaker left a retention that only the brokers had set behind, and the target's default deleted the history.
func TestRetention(t *testing.T) {
	inVirtualTime(t, func(m *move) {
		must(m, m.from.set(kmsg.ConfigResourceTypeBroker, "", "log.retention.ms", "-1"))
		must(m, m.to.set(kmsg.ConfigResourceTypeBroker, "", "log.retention.ms", "1000"))
		m.from.create("kept", 1, "min.insync.replicas=3")
		m.from.create("brief", 1, "retention.ms=30000")
		m.from.write("kept", "a=1")
		m.from.write("brief", "a=1")
		must(m, m.copy())
		time.Sleep(3 * time.Minute)
		equal(m, m.to.consume("brief", client.ReadCommitted), "[0,1) 0:a=1")
		must(m, m.cutOver())
		m.to.write("brief", "b=2")
		time.Sleep(3 * time.Minute)
		equal(m, m.to.consume("brief", client.ReadCommitted), "[2,2)")
		equal(m, m.to.consume("kept", client.ReadCommitted), "[0,1) 0:a=1")
		equal(m, m.to.config(ofTopic, "kept", "min.insync.replicas"), "1")
	})
}

func TestOffsetsBeyond32Bits(t *testing.T) {
	for name, settings := range map[string][]string{"plain": nil, "compacted": compact, "tiered": {"remote.storage.enable=true", "local.retention.ms=1"}} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(m *move) {
				m.from, m.to = tieredSite(m.T), tieredSite(m.T)
				m.from.create("old", 1, append([]string{foreign}, settings...)...)
				fails(m, m.from.inject("old", 0, 5e9, -1), "too far beyond the log end")
				end := int64(0)
				for _, offset := range []int64{2e9, 4e9, 5e9, 7e9, 9e9} {
					must(m, m.from.inject("old", end, offset, -1))
					end = offset + 1
				}
				must(m, m.from.DeleteRecords(m.Context(), first("old"), 5e9))
				time.Sleep(4 * time.Minute)
				must(m, m.cutOver())
				time.Sleep(4 * time.Minute)
				m.wantEqual("old")
				equal(m, strings.Count(m.to.consume("old", client.ReadCommitted), "=v"), 3)
			})
		})
	}
}

func tieredSite(t *testing.T) *site {
	fsys := vfstest.NewMem()
	must(t, vfs.MkdirAll(fsys, "tier"))
	s := newSite(t, log.Options{Tier: dirstore.New(fsys, "tier"), RetentionInterval: 10 * time.Second})
	time.Sleep(time.Minute) // the node checks the store
	return s
}

func TestMarkerDeletedWhileTheImportRests(t *testing.T) {
	inVirtualTime(t, func(m *move) {
		m.from.create("orders", 1)
		end := m.from.begin("orders", "a=1")
		must(m, m.copy())
		end(true)
		m.from.write("orders", "b=2")
		must(m, m.from.DeleteRecords(m.Context(), first("orders"), 2))
		must(m, m.copy())
		m.wantEqual("orders")
	})
}

// editBatches changes what the import fetches of each partition 0.
func (s *site) editBatches(edit func([]byte) []byte) {
	s.tamper = func(_ kmsg.Request, resp kmsg.Response) error {
		if fetched, ok := resp.(*kmsg.FetchResponse); ok {
			if p := &fetched.Topics[0].Partitions[0]; p.Partition == 0 {
				p.RecordBatches = edit(slices.Clone(p.RecordBatches))
			}
		}
		return nil
	}
}

func TestBadBatchStopsOnlyItsPartition(t *testing.T) {
	for message, at := range map[string]int{"unsupported message format": 16, "checksum": record.HeaderSize} {
		t.Run(message, func(t *testing.T) {
			inVirtualTime(t, func(m *move) {
				m.from.create("orders", 2)
				m.from.write("orders", "a=1", "b=2")
				must(m, m.from.tryWrite(client.TopicPartition{Topic: "orders", Partition: 1}, "c=3"))
				m.from.editBatches(func(b []byte) []byte {
					b[len(b)/2+at] = 1
					return b
				})
				fails(m, m.cutOver(), "cannot be imported beyond offset 1", message)
				equal(m, m.to.consume("orders", client.ReadCommitted), "[0,1) 0:a=1 [0,1) 0:c=3")
			})
		})
	}
}

// Older Kafka brokers compact the last batches of a log away. In any other topic, an empty answer proves nothing.
func TestEmptyAnswers(t *testing.T) {
	inVirtualTime(t, func(m *move) {
		m.from.create("table", 1, compact...)
		m.from.create("orders", 1)
		m.from.write("table", "a b")
		m.from.write("orders", "a=1")
		m.from.editBatches(func([]byte) []byte { return nil })
		fails(m, m.copy(), "has sent no records of orders")
		equal(m, m.to.consume("table", client.ReadCommitted), "[0,2)")
		equal(m, m.to.consume("orders", client.ReadCommitted), "[0,0)")
		_, err := m.importer("table").CutOver(m.Context(), agree)
		must(m, err)
	})
}
