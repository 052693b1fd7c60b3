package lifecycle

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
)

// inputs holds how far the sources' topics or folders have been filled.
type inputs struct {
	ends  map[client.TopicPartition]int64
	files int // the number of the next file in every folder
}

// openInputs creates the first topics or folders.
func (a *aging) openInputs() {
	a.inputs.ends = map[client.TopicPartition]int64{}
	for _, name := range a.file.sources() {
		a.openInput(a.file, name)
	}
	if a.file.latest {
		a.catchUp()
	}
}

// openInput creates the topic or folder of a source. With start: latest, it has records that no result may count.
func (a *aging) openInput(f blueprint, source string) {
	if f.bounded {
		check(os.MkdirAll(filepath.Join(a.dir, f.place(source)), 0o755))
		appendTo(a.inputFile(f, source, a.inputs.files), nil)
		return
	}
	check(a.client.EnsureTopics(a.ctx, client.TopicSpec{Name: f.place(source), Partitions: int32(f.splits), Configs: map[string]string{"retention.ms": "-1"}}))
	for split := 0; split < f.splits && f.latest && source != tablePort; split++ {
		a.put(f, record{source: source, split: split, time: a.clock, values: values{"id": -1, "k": "a", "v": 3, "at": timestamp(a.clock)}})
	}
	check(a.producer.Flush(a.ctx))
}

func (a *aging) inputFile(f blueprint, source string, number int) string {
	return filepath.Join(a.dir, f.place(source), fmt.Sprintf("%02d.json", number))
}

// put adds a record to its source, and returns its offset or the number of its file.
func (a *aging) put(f blueprint, r record) int64 {
	if f.bounded {
		appendTo(a.inputFile(f, r.source, a.inputs.files), append(r.json(), '\n'))
		return int64(a.inputs.files)
	}
	var value []byte
	if !r.deletes {
		value = r.json()
	}
	p := client.TopicPartition{Topic: f.place(r.source), Partition: int32(r.split)}
	check(a.producer.Append(p.Topic, p.Partition, origin.UnixMilli()+r.time/1000, []byte(r.values["k"].(string)), value))
	a.inputs.ends[p]++
	return a.inputs.ends[p] - 1
}

// An arrival adds input, which the pipeline reads. The closing records bring every split of s1 and s2 to about the
// same time. The late ones follow them, and are more than a day older.
type arrival struct{ records, closing, late []record }

func (e arrival) play(a *aging) {
	a.begin("input arrives")
	end, began := e.closing[0].time, a.clock
	if a.closed, a.watermark = end-disorder, end-disorder; a.file.bounded {
		a.closed = began - disorder - hour // the new file supersedes the last
	}
	a.clock = e.closing[len(e.closing)-1].time
	before := a.tables()
	var probes []record
	for _, r := range slices.Concat(e.records, e.closing) {
		if r.source == probesPort {
			probes = append(probes, r)
		} else {
			a.send(r, false)
		}
	}
	for _, r := range e.late {
		a.send(r, true)
	}
	if a.file.behind(probesPort) != nil {
		check(a.producer.Flush(a.ctx))
		a.catchUp()
	}
	for _, r := range probes {
		a.send(r, false)
	}
	check(a.producer.Flush(a.ctx))
	a.inputs.files++
	a.catchUp()
	a.consume()
	a.checkLookups(before)
	a.checkResults()
}

func (a *aging) send(r record, late bool) {
	if !slices.Contains(a.file.sources(), r.source) {
		return
	}
	offset := a.put(a.file, r)
	a.tell("     %v, at %d", r, offset)
	if r.source != "s2" || a.file.second == secondMerged {
		a.sent = append(a.sent, sentRecord{record: r, step: a.now, offset: offset, late: late})
	}
}

// lose marks the records of a source's present topic or folder for which gone is true. The engine knows that none
// is later than gapEnd, or than itself if that is 0.
func (a *aging) lose(source string, gapEnd int64, gone func(sentRecord) bool) {
	for i := range a.sent {
		if r := &a.sent[i]; r.source == source && r.retired == 0 && !r.lost && gone(*r) {
			if r.lost, r.gapEnd = true, gapEnd; gapEnd == 0 {
				r.gapEnd = r.time + 120*second // the index goes by minutes
			}
		}
	}
}

// trim deletes a share of the oldest records or files of some sources, as retention does.
type trim struct {
	sources []string
	share   float64
}

func (e trim) play(a *aging) {
	for _, source := range e.sources {
		switch {
		case !slices.Contains(a.file.sources(), source):
		case a.file.bounded:
			e.deleteFiles(a, source)
		default:
			for split := range a.file.splits {
				p := client.TopicPartition{Topic: a.file.place(source), Partition: int32(split)}
				before := int64(e.share * float64(a.inputs.ends[p]))
				a.begin("%v is trimmed before offset %d", p, before)
				check(a.client.DeleteRecords(a.ctx, p, before))
				a.lose(source, 0, func(r sentRecord) bool { return r.split == split && r.offset < before })
			}
		}
	}
}

func (e trim) deleteFiles(a *aging, source string) {
	before := int(e.share*float64(a.inputs.files-1)) + 1
	a.begin("the files of %s before number %d are deleted", source, before)
	appendTo(a.inputFile(a.file, source, a.inputs.files), nil) // a pattern must match a file
	for number := range before {
		check(os.RemoveAll(a.inputFile(a.file, source, number)))
	}
	a.lose(source, 1<<62, func(r sentRecord) bool { return r.offset < int64(before) })
}

// compaction leaves the last record of each key in the topic of a source.
type compaction struct{ source string }

func (e compaction) play(a *aging) {
	if a.file.bounded || !slices.Contains(a.file.sources(), e.source) {
		return
	}
	const forever = "999999999999"
	const rollAndClean = 76 * time.Second // the log rolls an idle segment once a minute, and compacts every 15 seconds
	topic := a.file.place(e.source)
	a.stop() // idle workers would make the wait expensive
	a.configure(topic, "min.compaction.lag.ms", "0")
	a.configure(topic, "max.compaction.lag.ms", "1000")
	a.configure(topic, "cleanup.policy", "compact,delete")
	time.Sleep(rollAndClean)
	a.configure(topic, "max.compaction.lag.ms", forever)
	a.configure(topic, "min.compaction.lag.ms", forever)
	left := a.readTopic(topic)
	a.begin("%s is compacted to %d records", topic, len(left))
	if e.source != tablePort {
		a.lose(e.source, a.clock, func(r sentRecord) bool {
			return !slices.ContainsFunc(left, func(m message) bool { return int(m.partition) == r.split && m.offset == r.offset })
		})
	}
}

// sinkTrim deletes a share of the oldest records of a part's sink.
type sinkTrim struct {
	part  string
	share float64
}

func (e sinkTrim) play(a *aging) {
	i := slices.IndexFunc(a.file.shown(), func(p part) bool { return p.name == e.part })
	if i < 0 {
		return
	}
	p := a.file.shown()[i]
	a.begin("%.0f%% of %s are trimmed", 100*e.share, p.topic())
	for partition, end := range a.offsets(p.topic(), client.LastStable) {
		a.deleteBefore(partition, int64(e.share*float64(end)))
	}
	a.transcript(p).trimmed = a.now
	a.checkQuery(p, never, never)
	a.stop()
	a.settle()
	a.checkRefreshed(p)
}
