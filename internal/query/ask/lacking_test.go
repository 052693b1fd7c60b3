package ask_test

import (
	"context"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/query/ask"
	"github.com/millrace/millrace/internal/query/outputs"
)

var lackingNotes = []string{
	"older records lack x, so it is null in the rows that have not been written again",
	"older records lack y, so it is null in the rows that have not been written again",
}

// addColumn begins a version of the first sink.
func (f *fixture) addColumn(name, declaration string) {
	sink := &f.outputs.Sinks[0]
	until, err := outputs.MarkEnd(f.Context(), f.client, sink.Topic)
	f.must(err)
	sink.Versions = append(sink.Versions, outputs.Version{Until: *until, Encoding: sink.Encoding})
	sink.Columns = append(slices.Clone(sink.Columns), outputs.Column{Name: name, Type: declaration})
	f.describe()
}

// addGrownTable adds the table t, which has gained the columns x and y. Only its second partition has a row that lacks x.
func (f *fixture) addGrownTable(declaration string) {
	key := []byte("k")
	put := func(partition int32, members string) {
		key = append(key, 'k')
		for record.Partition(key, partitions) != partition {
			key = append(key, 'k')
		}
		f.put("t", slices.Clone(key), fmt.Sprintf(`{"k":%q,"v":"1"%s}`, key, members))
	}
	f.addTable("t")
	put(1, "")
	f.addColumn("x", declaration)
	put(0, `,"x":1`)
	f.addColumn("y", declaration)
	put(0, `,"x":1,"y":2`)
}

// The same query listed its notes in one order from memory, and in another from the log. Each note was added with the
// first batch that had such a row, and held rows come partition by partition.
func TestNotesOnOlderRecordsFollowTheColumns(t *testing.T) {
	for _, declaration := range []string{"int64|null", "int64"} { // without null, the query begins again
		t.Run(declaration, func(t *testing.T) {
			onLog(t, func(f *fixture) {
				f.addGrownTable(declaration)
				for _, q := range []ask.Query{{Source: "p:t"}, {SQL: "SELECT y, x FROM p.t ORDER BY k"}} {
					if got := f.check(q); got.err != nil || !slices.Equal(got.Notes, lackingNotes) {
						f.Errorf("%+v: got %v", q, got)
					}
				}
			})
		})
	}
}

func TestQueryThatEndsAtItsLimitNotesOlderRecords(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addTable("t")
		f.outputs.Sinks[0].Table, f.outputs.Sinks[0].Key = false, nil
		f.commit("t", "a=1", "a=2", "a=3")
		f.addColumn("x", "int64")
		if got := f.ask(ask.Query{Source: "p:t", Limit: "1"}); got.err != nil || !slices.Equal(got.Notes, lackingNotes[:1]) {
			f.Errorf("got %v", got)
		}
	})
}

func TestQueryThatFollowsNotesOlderRecordsBeforeItEnds(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addGrownTable("int64")
		ctx, cancel := context.WithTimeout(f.Context(), time.Minute)
		defer cancel()
		var notes []string
		env := ask.Env{Cluster: f.cluster, TempDir: f.TempDir(), Follow: true}
		env.Note = func(note string) {
			if ctx.Err() == nil {
				notes = append(notes, note)
			}
		}
		plan, err := ask.Topic(ctx, ask.Query{Source: "p:t"}, env)
		f.must(err)
		_, err = plan.Run(ctx, ask.NewWriter(io.Discard, "json", false, nil))
		f.must(err)
		if !slices.Equal(slices.Sorted(slices.Values(notes)), lackingNotes) {
			f.Errorf("got the notes %q", notes)
		}
	})
}
