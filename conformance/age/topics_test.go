//go:build linux

package age

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// topics follows the committed records of results and of the pipelines' own compacted topics. It is safe for concurrent use.
type topics struct {
	mu     sync.Mutex
	byName map[string]*topic
}

type topic struct {
	got, want map[any]string // rows by key; the model has other keys than the log
	surplus   map[string]int // how much more often got has a row than want; never 0
}

func followTopics(t *testing.T, brokers string) *topics {
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(time.Second),
		kgo.ConsumeRegex(), kgo.ConsumeTopics(`^\w+-\w+$`, `\.(splits|changelog|pipeline-status)$`),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.MetadataMaxAge(time.Second))
	if err != nil {
		t.Fatal(err)
	}
	all := &topics{byName: map[string]*topic{}}
	var following sync.WaitGroup
	following.Go(func() {
		defer client.Close()
		for t.Context().Err() == nil {
			client.PollFetches(t.Context()).EachRecord(all.apply)
		}
	})
	t.Cleanup(following.Wait)
	return all
}

// expect sets the row that the model has for a key.
func (all *topics) expect(name string, key any, row ...any) {
	all.mu.Lock()
	defer all.mu.Unlock()
	t := all.topic(name)
	t.count(t.want[key], 1)
	t.want[key] = fmt.Sprintf("%v", row)
	t.count(t.want[key], -1)
}

// compare returns how a topic differs from the model.
func (all *topics) compare(name string) error {
	all.mu.Lock()
	defer all.mu.Unlock()
	if surplus := all.topic(name).surplus; len(surplus) > 0 {
		return fmt.Errorf("%s has too many (1) or lacks (-1) these rows: %.2000s", name, fmt.Sprint(surplus))
	}
	return nil
}

func (all *topics) keys(name string) int {
	all.mu.Lock()
	defer all.mu.Unlock()
	return len(all.topic(name).got)
}

// measure adds what no compaction can remove from the pipelines' own topics.
func (all *topics) measure(into sample) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for name, t := range all.byName {
		if resultColumns[name] == nil {
			into[gauge{name, liveKeys}] = float64(len(t.got))
			for _, value := range t.got {
				into[gauge{name, liveBytes}] += float64(len(value))
			}
		}
	}
}

func (all *topics) apply(r *kgo.Record) {
	all.mu.Lock()
	defer all.mu.Unlock()
	t, key := all.topic(r.Topic), fmt.Sprint(r.Partition, " ", string(r.Key))
	if r.Topic == "shop-days" || r.Topic == "logs-days" { // streams, in which a repeated row must show
		key = fmt.Sprint(r.Partition, r.Offset)
	}
	t.count(t.got[key], -1)
	delete(t.got, key)
	if r.Value != nil {
		t.got[key] = rowOf(r)
		t.count(t.got[key], 1)
	}
}

func (all *topics) topic(name string) *topic {
	if all.byName[name] == nil {
		all.byName[name] = &topic{map[any]string{}, map[any]string{}, map[string]int{}}
	}
	return all.byName[name]
}

func (t *topic) count(row string, n int) {
	t.surplus[row] += n
	if row == "" || t.surplus[row] == 0 {
		delete(t.surplus, row)
	}
}

// rowOf returns the resultColumns of a result, and any other value as it is.
func rowOf(r *kgo.Record) string {
	var fields map[string]any
	d := json.NewDecoder(bytes.NewReader(r.Value))
	d.UseNumber()
	if resultColumns[r.Topic] == nil || d.Decode(&fields) != nil {
		return string(r.Value)
	}
	var row []any
	for _, column := range resultColumns[r.Topic] {
		for name, value := range fields {
			if strings.TrimRight(name, "0123456789") == column {
				row = append(row, value)
			}
		}
	}
	return fmt.Sprint(row)
}
