package ask_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/query/ask"
	"github.com/millrace/millrace/internal/query/outputs"
)

// checkFiltered fails unless a query filters keys while it reads, and gives some rows.
func (f *fixture) checkFiltered(q ask.Query, want string) ask.Summary {
	f.Helper()
	plan, err := ask.Topic(f.Context(), q, ask.Env{Cluster: f.cluster, TempDir: f.TempDir()})
	f.must(err)
	var rows bytes.Buffer
	summary, err := plan.Run(f.Context(), ask.NewWriter(&rows, "csv", false, nil))
	f.must(err)
	if rows.String() != want || plan.Path() != ask.Filtered {
		f.Errorf("%+v with %s: got %q, want %q", q, plan.Path(), rows.String(), want)
	}
	return summary
}

// put commits a record. The value "" is a tombstone.
func (f *fixture) put(topic string, key []byte, value string) {
	var encoded []byte
	if value != "" {
		encoded = []byte(value)
	}
	f.must(f.writer.Append(topic, record.Partition(key, partitions), time.Now().UnixMilli(), key, encoded))
	f.end(true)
}

var ofKeyA = ask.Query{SQL: "SELECT k, v FROM p.t WHERE k = 'a'"}

// One key of a large table took as long as all: each row went to disk before WHERE saw it.
func TestConditionOnTheKeyNeedsNoStateForOtherKeys(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addTable("t")
		for i := range 3000 {
			f.write("t", fmt.Sprint(i, "=", strings.Repeat("x", 2000)))
		}
		f.commit("t", "a=1", "7")
		spills := func(where string) (spilled bool) {
			env := ask.Env{Cluster: f.cluster, TempDir: f.TempDir(), StateMemory: 1 << 20}
			env.Progress = func(int64) { spilled = spilled || hasStoredRows(env.TempDir) }
			if got := query(f.Context(), ask.Query{SQL: "SELECT k, v FROM p.t WHERE " + where}, env); got.rows != "k,v\na,1\n" {
				f.Errorf("%s: got %v", where, got)
			}
			return spilled
		}
		if !spills("v = '1'") {
			f.Error("a condition on a value has needed no disk")
		}
		if spills("v <> '' AND k IN ('a', '7')") {
			f.Error("a condition on the key has needed the disk")
		}
	})
}

func hasStoredRows(dir string) (found bool) {
	_ = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		found = found || err == nil && filepath.Ext(entry.Name()) == ".sst"
		return nil
	})
	return found
}

func TestConditionOnTheKeyHidesNoFailure(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addTable("t")
		f.commit("t", "a=1", "b=no number", "1=1")
		f.checkFiltered(ask.Query{Source: "p:t", Where: `k == "a" and int(v) > 0`}, "k,v\na,1\n")
		for _, where := range []string{`int(v) > 0 and k == "a"`, `int(k) == 1`} {
			if got := query(f.Context(), ask.Query{Source: "p:t", Where: where}, ask.Env{Cluster: f.cluster, TempDir: f.TempDir()}); got.err == nil {
				f.Errorf("%s: got %v", where, got)
			}
		}
	})
}

func TestRecordReplacesARowWithOtherKeyColumns(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addTable("t")
		f.put("t", []byte("1"), `{"k":"a","v":"replaced"}`)
		f.put("t", []byte("2"), `{"k":"b","v":"replaced"}`)
		f.put("t", []byte("1"), `{"k":"b","v":"last"}`)
		f.put("t", []byte("2"), `{"k":"a","v":"last"}`)
		f.checkFiltered(ofKeyA, "k,v\na,last\n")
	})
}

func TestKeysAreFilteredWhateverTheirFormat(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addTable("t")
		key := func(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) } // key_format: int64
		f.outputs.Sinks[0].Columns[0].Type = "int64"
		f.describe()
		for n := range uint64(4) {
			f.put("t", key(n+200), fmt.Sprintf(`{"k":%d,"v":"x"}`, n+200))
		}
		f.put("t", key(201), "")
		f.checkFiltered(ask.Query{Source: "p:t", Where: "k in [201, 202]"}, "k,v\n202,x\n")
	})
}

func TestKeysOfACompactedTopicAreFiltered(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.createTopic("t", "compact")
		f.commit("t", "a=1", "b=1", "c=1", "a=2", "c")
		f.checkFiltered(ask.Query{SQL: "SELECT v FROM t WHERE record_key IN ('a', 'c')"}, "v\n2\n")
	})
}

func TestKeysAreFilteredAcrossVersions(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addTable("t")
		f.commit("t", "a=1", "b=1", "c=1")
		sink := &f.outputs.Sinks[0]
		until, err := outputs.MarkEnd(f.Context(), f.client, "t")
		f.must(err)
		sink.Versions = []outputs.Version{{Until: *until, Encoding: sink.Encoding}}
		sink.Columns = append([]outputs.Column{{Name: "added", Type: "int64"}}, sink.Columns...)
		f.describe()
		f.put("t", []byte("a"), `{"added":7,"k":"a","v":"2"}`)
		summary := f.checkFiltered(ask.Query{SQL: "SELECT * FROM p.t WHERE k <= 'b'"}, "added,k,v\n7,a,2\n,b,1\n")
		if !strings.Contains(fmt.Sprint(summary.Notes), "older records lack added") {
			f.Errorf("got the notes %q", summary.Notes)
		}
	})
}

func TestKeyInTwoPartitionsIsFiltered(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addTable("t")
		f.commit("t", "a=1", "b=1")
		time.Sleep(time.Second)
		other := 1 - record.Partition([]byte("a"), partitions) // as after partitions were added
		f.must(f.writer.Append("t", other, time.Now().UnixMilli(), []byte("a"), nil))
		f.end(true)
		f.checkFiltered(ofKeyA, "k,v\n")
	})
}
