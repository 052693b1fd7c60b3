package workers

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The pipeline's outputs. Streams must have the same rows in every run, and tables the same last values.
var (
	streams = []string{"visits", "lengths", "pairs", "placed"}
	tables  = []string{"lanes", "owned", "estates"}
)

// layout is what the test reads of the record with that key in the splits topic.
type layout struct {
	Shards  int
	Cut     bool
	Version string
}

// results follows what one pipeline commits, as a consumer with read_committed sees it.
type results struct {
	tr     *trial
	name   string
	topics []string

	mu       sync.Mutex
	records  map[string][]*kgo.Record // by output
	next     map[string]int64         // the offset to read, by topic; each has one partition
	layouts  []layout
	counts   [lanes]int64
	advanced time.Time     // when the least of counts last rose
	pause    time.Duration // the longest time between two such moments
}

// watch creates the output topics of a pipeline, and reads them until the test ends.
func watch(tr *trial, name string) *results {
	r := &results{tr: tr, name: name, records: map[string][]*kgo.Record{}, next: map[string]int64{}, advanced: time.Now()}
	for _, output := range slices.Concat(streams, tables, []string{"copies"}) {
		r.topics = append(r.topics, name+"-"+output)
	}
	tr.create(1, r.topics...)
	client := tr.client(kgo.ConsumeTopics(append(r.topics, name+".splits")...), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords(), kgo.FetchMaxWait(500*time.Millisecond))
	var reading sync.WaitGroup
	tr.t.Cleanup(reading.Wait)
	reading.Go(func() {
		for ctx := tr.t.Context(); ctx.Err() == nil; {
			client.PollFetches(ctx).EachRecord(r.add)
		}
	})
	return r
}

func (r *results) add(record *kgo.Record) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.next[record.Topic] = record.Offset + 1
	if record.Attrs.IsControl() {
		return
	}
	output, isOutput := strings.CutPrefix(record.Topic, r.name+"-")
	if isOutput {
		r.records[output] = append(r.records[output], record)
	}
	switch {
	case output == "lanes":
		row, before := decode[struct{ Lane, N int64 }](r.tr, record), slices.Min(r.counts[:])
		if r.counts[row.Lane] = row.N; slices.Min(r.counts[:]) > before {
			r.pause, r.advanced = max(r.pause, time.Since(r.advanced)), time.Now()
		}
	case !isOutput && string(record.Key) == "layout":
		r.layouts = append(r.layouts, decode[layout](r.tr, record))
	}
}

// takePause returns the longest time since the last call for which the results of some lane stood still.
func (r *results) takePause() (pause time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	pause, r.pause = r.pause, 0
	return pause
}

// history returns the layouts under which the pipeline has run.
func (r *results) history() []layout {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(r.layouts), func(l layout) bool { return l.Cut })
}

// layout returns the latest of them.
func (r *results) layout() layout {
	if all := r.history(); len(all) > 0 {
		return all[len(all)-1]
	}
	return layout{Shards: 1}
}

// awaitTicks waits until every lane has counted so many readings.
func (r *results) awaitTicks(ticks int64) {
	r.tr.t.Helper()
	r.tr.Await("results of "+r.name, func() error {
		r.mu.Lock()
		defer r.mu.Unlock()
		if slices.Min(r.counts[:]) < ticks {
			return fmt.Errorf("the lanes have counted %v of %d readings", r.counts, ticks)
		}
		return nil
	})
}

// awaitEnd waits until all that a stopped pipeline has written is read. An open transaction would prevent that.
func (r *results) awaitEnd() {
	r.tr.t.Helper()
	r.tr.Await("the end of the output of "+r.name, func() error {
		ends, err := r.tr.admin.ListEndOffsets(r.tr.briefly(), r.topics...)
		if err != nil {
			return err
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		for topic, partitions := range ends {
			if end := partitions[0].Offset; r.next[topic] < end {
				return fmt.Errorf("%s is read up to %d of %d", topic, r.next[topic], end)
			}
		}
		return ends.Error()
	})
}

// output returns the records of an output so far.
func (r *results) output(name string) []*kgo.Record {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.records[name]
}

// rows returns the rows of a stream, or the last row of each key of a table, sorted.
func (r *results) rows(output string) []string {
	rows := map[string]string{}
	for i, record := range r.output(output) {
		key := fmt.Sprint(i)
		if slices.Contains(tables, output) {
			key = string(record.Key)
		}
		if rows[key] = string(record.Value); record.Value == nil {
			delete(rows, key)
		}
	}
	return slices.Sorted(maps.Values(rows))
}

// differences describes the first row in which each output differs from another run's.
func (r *results) differences(other *results) (found []string) {
	for _, output := range slices.Concat(streams, tables) {
		got, want := r.rows(output), other.rows(output)
		if slices.Equal(got, want) {
			continue
		}
		same := 0
		for same < min(len(got), len(want)) && got[same] == want[same] {
			same++
		}
		found = append(found, fmt.Sprintf("%s has %d rows, and %d in %s; after %d equal ones\n got %s\nwant %s",
			output, len(got), len(want), other.name, same, got[same:min(same+1, len(got))], want[same:min(same+1, len(want))]))
	}
	return found
}

func decode[T any](tr *trial, record *kgo.Record) (row T) {
	if err := json.Unmarshal(record.Value, &row); err != nil {
		tr.t.Errorf("%s has %q: %v", record.Topic, record.Value, err)
	}
	return row
}
