package committed

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/operators/columnar"
)

const indexedFile = `pipeline: p
sources:
  s: {topic: in, schema: {v: int64, at: timestamp, sent: timestamp}, event_time: {field: at, out_of_order: 5s}}
sinks:
  o: {from: s, topic: out}
`

const second = int64(time.Second / time.Microsecond)

// memoryTopic is a splits topic, or what a transaction adds to it.
type memoryTopic map[string][]byte

func (m memoryTopic) Append(_ string, _ int32, _ int64, key, value []byte, _ ...client.Header) error {
	m[string(key)] = value
	return nil
}

func (memoryTopic) EndOffset(client.TopicPartition) int64 { return 0 }

// epochs commits the epochs of a pipeline that reads one partition.
type epochs struct {
	*testing.T
	topic  memoryTopic
	last   *Epoch
	source *dsl.Node
	tp     client.TopicPartition
}

func newEpochs(t *testing.T, file string) *epochs {
	e := &epochs{T: t, topic: memoryTopic{}}
	e.start(file)
	return e
}

func (e *epochs) must(err error) {
	e.Helper()
	if err != nil {
		e.Fatal(err)
	}
}

func (e *epochs) recorded() *Recorded {
	recorded := NewRecorded()
	for _, key := range slices.Sorted(maps.Keys(e.topic)) { // a delta follows its record
		e.must(recorded.Apply(0, []byte(key), e.topic[key]))
	}
	return recorded
}

// start takes over with a file.
func (e *epochs) start(file string) {
	g, err := dsl.Parse("p.yaml", []byte(file), dsl.Catalog{})
	e.must(err)
	e.last, e.source = NewEpoch(plan.New(g)), g.Nodes[0]
	e.tp = client.TopicPartition{Topic: connector.LogTopic(e.source.Source)}
	recorded := e.recorded()
	_, err = e.last.Load(recorded)
	e.must(err)
	e.last.Number.Store(recorded.Epoch.Epoch)
	e.must(e.last.Topics.AddSplits(e.source, []connectors.Split{{ID: e.tp.String()}}))
	if at, ok := recorded.Epoch.Position(e.tp); ok {
		e.last.LoadOffsets(&Resumption{at: map[client.TopicPartition]SplitState{e.tp: at}, Moved: &OffsetsMoved{}})
	}
}

func (e *epochs) seek(offset int64) {
	e.last.Positions.splits[SplitKey{e.source.Name, e.tp.String()}] = SplitState{Known: true, Position: PositionOf(offset), Watermark: columnar.MinTime}
}

// write writes an epoch that reads rows with these times, in seconds.
func (e *epochs) write(times ...int64) (*Outcome, memoryTopic) {
	at := e.last.Positions.At(e.source, e.tp.String())
	offset, _ := at.Offset()
	read, watermark := &eventtime.IndexUpdate{Highest: columnar.MinTime}, at.WatermarkOrMin()
	for _, t := range times {
		if t *= second; t > read.Highest {
			read.Rows, read.Highest = append(read.Rows, eventtime.IndexEntry{Offset: offset, Before: read.Highest, Time: t}), t
		}
		offset++
		watermark = max(watermark, t-5*second)
	}
	written := memoryTopic{}
	o := e.last.Next(written, 1)
	e.must(o.AddSplit(e.source, e.tp.String(), SplitState{Known: true, Position: PositionOf(offset), Watermark: watermark}))
	o.AddIndexUpdate(e.source, e.tp.String(), read)
	e.must(o.AddEpoch(nil))
	return o, written
}

// commit is write for an epoch that commits. It returns the keys that it has written.
func (e *epochs) commit(times ...int64) []string {
	o, written := e.write(times...)
	maps.Copy(e.topic, written)
	e.last.Advance(o)
	return slices.Sorted(maps.Keys(written))
}

// commitAsReleased commits an epoch as a release without an index would.
func (e *epochs) commitAsReleased(times ...int64) {
	_, written := e.write(times...)
	var r Record
	e.must(json.Unmarshal(written[EpochKey], &r))
	r.Highest = nil
	e.topic[EpochKey] = encodeSide(r)
	e.start(indexedFile)
}

const none, unknown = -1, -2

// expect checks the bound in seconds before each offset from 1 on.
func (e *epochs) expect(want ...int64) {
	e.Helper()
	var got []int64
	for offset := range want {
		switch t, known := e.last.Positions.HighestBefore(e.source, e.tp, int64(offset)+1); {
		case !known:
			got = append(got, unknown)
		case t == columnar.MinTime:
			got = append(got, none)
		default:
			got = append(got, t/second)
		}
	}
	if !slices.Equal(got, want) {
		e.Errorf("the bounds are %v, want %v", got, want)
	}
}

func TestIndexIsExactAtMinutes(t *testing.T) {
	e := newEpochs(t, indexedFile)
	e.commit(10, 50, 20, 60, 5, 70, 185)
	for range 2 {
		e.expect(50, 50, 50, 70, 70, 70, 185)
		for seconds, want := range map[int64]int64{0: 0, 50: 0, 60: 3, 120: 6, 185: 6, 186: 7} {
			if got := e.last.Positions.OffsetBelow(e.source, e.tp, seconds*second); got != want {
				t.Errorf("rows are below %d s before offset %d, want %d", seconds, got, want)
			}
		}
		e.start(indexedFile)
	}
	if keys := e.commit(1, 190); !slices.Equal(keys, []string{EpochKey}) {
		t.Errorf("an epoch within a minute has written %q", keys)
	}
	e.write(1000) // it aborts
	e.commit(240)
	e.expect(50, 50, 50, 70, 70, 70, 190, 190, 190, 240)
}

func TestIndexBesideAnEarlierRelease(t *testing.T) {
	e := newEpochs(t, indexedFile)
	e.commitAsReleased(10, 70)
	e.expect(70, 70)
	e.commit(80, 120)
	e.expect(80, 80, 80, 120)
	e.commitAsReleased(200, 300)
	e.expect(80, 80, 80, 300, 300, 300)
	e.commit(360)
	e.expect(80, 80, 80, 300, 300, 300, 360)
}

func TestIndexAfterSeeks(t *testing.T) {
	e := newEpochs(t, indexedFile)
	e.commit(10, 60)
	e.seek(4)
	e.commit(300)
	e.expect(10, 60, 60, 60, 300)
	e.seek(1)
	e.commit(60, 120, 180) // two of them were skipped before
	e.start(indexedFile)
	e.expect(10, 60, 120, 180)
}

func TestIndexAfterEdits(t *testing.T) {
	for _, edit := range []struct {
		old, new string
		want     []int64
	}{
		{"  s: {", "  r: {", []int64{10, 60, 120}},
		{"v: int64", "w: string, v: int64", []int64{10, 60, 120}},
		{"out_of_order: 5s", "out_of_order: 1s", []int64{10, 60, 120}},
		{"topic: in", "topic: other", []int64{120}},
		{"field: at", "field: sent", []int64{unknown, unknown, unknown}},
		{"at: timestamp", "at: timestamp(s)", []int64{unknown, unknown, unknown}},
	} {
		t.Run(edit.new, func(t *testing.T) {
			e := newEpochs(t, indexedFile)
			e.commit(10, 60)
			file := strings.Replace(indexedFile, edit.old, edit.new, 1)
			if !strings.Contains(file, "  s: {") {
				file = strings.Replace(file, "from: s", "from: r", 1)
			}
			e.start(file)
			e.commit(120)
			e.start(file)
			e.expect(edit.want...)
		})
	}
}

func TestIndexBeginsAtTheOrigin(t *testing.T) {
	e := newEpochs(t, indexedFile)
	e.last.Positions.origins = map[string]Origin{e.tp.String(): {First: 2}}
	e.seek(2)
	e.commitAsReleased(10)
	e.expect(none, none, 10)
}

func TestIndexIsThinnedByAge(t *testing.T) {
	const rowsPerDay, days = 24 * 60, 60
	file := strings.Replace(indexedFile, "sources:", "zone: Asia/Kolkata\nsources:", 1)
	midnight := int64(-(5*60 + 30) * 60)
	e := newEpochs(t, file)
	for d := range int64(days) {
		var times []int64
		for row := range int64(rowsPerDay) {
			times = append(times, midnight+(d*rowsPerDay+row)*60)
		}
		e.commit(times...)
	}
	e.start(file)
	if n := len(e.last.Positions.indexOf(e.source, e.tp).entries); n > maxIndexEntries {
		t.Errorf("the index has %d entries", n)
	}
	for offset := int64(1); offset <= days*rowsPerDay; offset += 1 + offset%2*238 {
		bound, _ := e.last.Positions.HighestBefore(e.source, e.tp, offset)
		age, excess := days*rowsPerDay-offset, (bound/second-midnight)/60-(offset-1)
		if excess < 0 || excess > age/6 || offset%rowsPerDay == 0 && age < 30*rowsPerDay && excess > 0 {
			t.Fatalf("the bound of rows that are %d minutes old is off by %d", age, excess)
		}
	}
}

func TestSideRecords(t *testing.T) {
	e := newEpochs(t, indexedFile)
	e.commit()
	e.last.side.set("a/1", 1)
	e.last.side.set("a/2", 2)
	e.write() // it aborts
	if keys := e.commit(); !slices.Equal(keys, []string{EpochKey, "mark///a/1", "mark///a/2"}) {
		t.Errorf("the epoch has written %q", keys)
	}
	e.last.side.set("a/1", 1)
	e.last.side.set("a/2", nil)
	if keys := e.commit(); !slices.Equal(keys, []string{EpochKey, "mark///a/2"}) {
		t.Errorf("the epoch has written %q", keys)
	}
	e.start(indexedFile)
	var got, recorded int
	if keys := e.last.side.keys("a/"); !e.last.side.read("a/1", &got) || !e.recorded().sideRecord("a/1", &recorded) || got+recorded != 2 || len(keys) != 1 {
		t.Errorf("the records are %q, with %d and %d", keys, got, recorded)
	}
}
