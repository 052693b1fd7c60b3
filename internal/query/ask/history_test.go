package ask_test

import (
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/query/lineage"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/log"
)

// The kinds of sink whose history a test writes.
const (
	openWindows   = "a table of windows"
	lastSales     = "a table whose key lacks the time"
	closedWindows = "a stream of windows"
	events        = "a stream without a key"
)

const customers, shops = 6, 3

// firstHour lies years before the clock of a test, so that no window holds the present.
var firstHour = time.Date(1990, 1, 1, 0, 0, 0, 0, time.UTC)

func hourText(hour int) string {
	return firstHour.Add(time.Duration(hour) * time.Hour).Format(time.RFC3339)
}

// sale is a row of the sink t.
type sale struct {
	customer         string
	shop, hour, sold int
	final            bool
}

// entry is a record as the model has it.
type entry struct {
	sale
	offset            int64
	deletes, outdated bool
}

func (e entry) value() []byte {
	if e.deletes {
		return nil
	}
	return fmt.Appendf(nil, `{"customer":%q,"shop":%d,"window_start":%q,"sold":%d,"final":%t}`, e.customer, e.shop, hourText(e.hour), e.sold, e.final)
}

// history writes the sink t at random, and keeps a model of it.
type history struct {
	*fixture
	random *rand.Rand
	kind   string
	hour   int // the newest that is not in the future

	records  [partitions][]entry
	restored [partitions]int64 // where the last restore has ended
}

func newHistory(f *fixture, random *rand.Rand, kind string) *history {
	h := &history{fixture: f, random: random, kind: kind}
	sink := outputs.Sink{Name: "t", Topic: "t", Table: h.isTable()}
	sink.Format, sink.Time = "json", "window_start"
	sink.Columns = []outputs.Column{
		{Name: "customer", Type: "string"}, {Name: "shop", Type: "int64"}, {Name: "window_start", Type: "timestamp"},
		{Name: "sold", Type: "int64"}, {Name: "final", Type: "bool"},
	}
	if kind == lastSales {
		sink.Key = []string{"customer", "shop"}
	} else if kind != events {
		sink.Key, sink.Windows, sink.Step = []string{"customer", "shop", "window_start"}, "closed", "1h"
		sink.Lineage = lineage.Columns{"window_start": {Grouped: true, Windows: lineage.Windows{Step: "1h", Zone: "UTC"}}}
	}
	if kind == openWindows {
		sink.Windows, sink.Final = "open", "final"
	}
	f.createTopic("t", h.policy())
	f.outputs.Sinks = []outputs.Sink{sink}
	f.describe()
	return h
}

func (h *history) isTable() bool { return h.kind == openWindows || h.kind == lastSales }

func (h *history) key(s sale) []byte {
	if h.kind == lastSales {
		return fmt.Appendf(nil, "[%q,%d]", s.customer, s.shop)
	}
	return fmt.Appendf(nil, "[%q,%d,%q]", s.customer, s.shop, hourText(s.hour))
}

func (h *history) policy() string {
	if h.isTable() {
		return "compact,delete"
	}
	return "delete"
}

// rows returns what the sink holds.
func (h *history) rows() (rows []sale) {
	for _, records := range h.records {
		replaced := map[string]bool{}
		for _, e := range slices.Backward(records) {
			if !e.deletes && !e.outdated && !replaced[string(h.key(e.sale))] {
				rows = append(rows, e.sale)
			}
			replaced[string(h.key(e.sale))] = h.kind != events
		}
	}
	return rows
}

func (h *history) ends() (ends []int64) {
	all := logrange.Partitions("t", partitions)
	offsets, err := h.client.ListOffsets(h.Context(), client.HighWatermark, all...)
	h.must(err)
	for _, tp := range all {
		ends = append(ends, offsets[tp])
	}
	return ends
}

// transact writes records in one transaction, which it sometimes aborts.
func (h *history) transact(entries []entry) {
	commit, next := h.random.IntN(10) > 0, h.ends()
	for _, e := range entries {
		partition := record.Partition(h.key(e.sale), partitions)
		h.must(h.writer.Append("t", partition, time.Now().UnixMilli(), h.key(e.sale), e.value()))
		e.offset = next[partition]
		next[partition]++
		if commit {
			h.records[partition] = append(h.records[partition], e)
		}
	}
	h.end(commit)
}

func (h *history) anySale(hour int) sale {
	return sale{fmt.Sprint("c", h.random.IntN(customers)), h.random.IntN(shops), hour, h.random.IntN(20), true}
}

// advance closes the windows so far, and writes some more hours.
func (h *history) advance(hours int) {
	var entries []entry
	for _, s := range h.rows() {
		if !s.final && s.hour <= h.hour {
			s.final = true
			entries = append(entries, entry{sale: s})
		}
	}
	for left := hours; left > 0; left-- {
		h.hour++
		for key := range customers * shops {
			s := sale{fmt.Sprint("c", key/shops), key % shops, h.hour, h.random.IntN(20), left > 1 || h.kind != openWindows}
			if h.kind == lastSales { // so that its rows outgrow the memory too
				s.shop += shops * h.random.IntN(60)
			}
			if h.random.IntN(3) > 0 {
				entries = append(entries, entry{sale: s})
			}
		}
	}
	h.transact(entries)
}

// writeAt writes a few rows of hours that are chosen anew for each.
func (h *history) writeAt(hour func() int) {
	var entries []entry
	for range 1 + h.random.IntN(4) {
		entries = append(entries, entry{sale: h.anySale(hour())})
	}
	h.transact(entries)
}

func (h *history) writeLate() { h.writeAt(func() int { return h.random.IntN(h.hour + 1) }) }

func (h *history) writeAhead() { h.writeAt(func() int { return h.hour + 1 + h.random.IntN(100) }) }

// deleteRows writes tombstones, mostly of recent rows. They can fill a block of the index of times.
func (h *history) deleteRows() {
	if !h.isTable() {
		return
	}
	var entries []entry
	for _, s := range h.rows() {
		if h.random.IntN(100) == 0 || s.hour > h.hour-4 && h.random.IntN(2) == 0 {
			entries = append(entries, entry{sale: s, deletes: true})
		}
	}
	h.transact(append(entries, entry{sale: h.anySale(h.hour), deletes: true}))
}

func (h *history) topicID() [16]byte {
	described, err := h.client.DescribeTopic(h.Context(), "t")
	h.must(err)
	return described.ID
}

// rewind outdates the last hours, which the pipeline then writes again.
func (h *history) rewind() {
	sink, id := &h.outputs.Sinks[0], h.topicID()
	if len(sink.Rewinds) == 3 {
		return
	}
	h.hour = max(h.hour-1-h.random.IntN(8), 0)
	from := firstHour.Add(time.Duration(h.hour+1) * time.Hour).UnixMicro()
	sink.Rewinds = append(sink.Rewinds, outputs.Mark{TopicID: hex.EncodeToString(id[:]), Offsets: h.ends(), Column: "window_start", From: &from})
	h.describe()
	for _, records := range h.records {
		for i := range records {
			records[i].outdated = records[i].outdated || records[i].hour > h.hour
		}
	}
}

func (h *history) compact() { time.Sleep(compaction) }

// trim deletes the first records of a partition, as retention does.
func (h *history) trim() {
	partition := h.random.Int32N(partitions)
	records := h.records[partition]
	if len(records) == 0 {
		return
	}
	kept := records[h.random.IntN(len(records)/4+1):]
	h.must(h.client.DeleteRecords(h.Context(), client.TopicPartition{Topic: "t", Partition: partition}, kept[0].offset))
	h.records[partition] = kept
}

// restore deletes the topic, and imports it from a backup that lacks its last records. New ones get their offsets.
func (h *history) restore() {
	id := h.topicID()
	h.retargetMarks(hex.EncodeToString(id[:]))
	cluster, err := h.client.ClusterID(h.Context())
	h.must(err)
	h.must(h.client.DeleteTopics(h.Context(), "t"))
	session := h.node.Session(log.SessionOptions{Principal: "User:admin", ClientID: clusterapi.ImportClient})
	spec := topicSpec("t", h.policy())
	spec.Configs[clusterapi.ImportSourceKey] = clusterapi.ImportSource{Cluster: cluster, Topic: id}.String()
	importer := client.New(session, client.Options{})
	h.must(importer.EnsureTopics(h.Context(), spec))
	described, err := importer.DescribeTopic(h.Context(), "t")
	h.must(err)
	for partition, records := range h.records {
		h.records[partition] = records[:len(records)-h.random.IntN(len(records)/4+1)]
		h.importRecords(session, described, int32(partition))
	}
	opening := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: clusterapi.ImportSourceKey, Op: kmsg.IncrementalAlterConfigOpDelete}},
	}}}
	opened, err := opening.RequestWith(h.Context(), session)
	h.must(err)
	h.must(kerr.ErrorForCode(opened.Resources[0].ErrorCode))
	h.connect()
	h.restored = [partitions]int64(h.ends())
}

// retargetMarks moves the marks from before the last restore to the present topic, as a pipeline does when it starts.
func (h *history) retargetMarks(id string) {
	for i := range h.outputs.Sinks[0].Rewinds {
		m := &h.outputs.Sinks[0].Rewinds[i]
		if m.TopicID == id {
			continue
		}
		m.TopicID = id
		for partition, end := range h.restored {
			m.Offsets[partition] = min(m.Offsets[partition], end)
		}
	}
	h.describe()
}

func (h *history) importRecords(to client.Cluster, topic *client.Topic, partition int32) {
	p := kmsg.ProduceRequestTopicPartition{Partition: partition}
	for _, e := range h.records[partition] {
		var b record.Builder
		b.Append(time.Now().UnixMilli(), h.key(e.sale), e.value(), nil)
		batch := b.Finish(record.Plain())
		record.SetBaseOffset(batch, e.offset)
		p.Records = append(p.Records, batch...)
	}
	if p.Records == nil {
		return
	}
	clusterapi.Put(&p.UnknownTags, clusterapi.ImportRequest{})
	req := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 10_000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic.Name, TopicID: topic.ID, Partitions: []kmsg.ProduceRequestTopicPartition{p}},
	}}
	resp, err := req.RequestWith(h.Context(), to.Broker(topic.Partitions[partition].Leader))
	h.must(err)
	h.must(kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
}
