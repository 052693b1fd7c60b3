package engine

import (
	"testing"
	"time"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/typed"
)

type (
	oldKeyState struct{ ID int64 }
	newKeyState struct{ ID float64 }
)

func registerRelease[State any](name string, of func(id int64) State, migrate typed.Migration[State]) {
	type process = typed.Process[oldKeyState, State, struct{ Total int64 }]
	s, err := typed.Keyed("remember", "Keeps an ID.", func(struct{}) process {
		return process{Migrate: migrate, Row: func(k *typed.Key[State, struct{ Total int64 }], r oldKeyState) error {
			k.State = of(r.ID + 1)
			return nil
		}}
	})
	if err != nil {
		panic(err)
	}
	s.Name = name
	operators.Register(s)
}

func init() {
	convert := func(id int64) newKeyState { return newKeyState{float64(id)} }
	registerRelease("first_release", func(id int64) oldKeyState { return oldKeyState{id} }, typed.Migration[oldKeyState]{})
	registerRelease("faulty_release", convert, typed.From(func(old oldKeyState) newKeyState { return convert(1 / (old.ID - 5)) }))
	registerRelease("second_release", convert, typed.From(func(old oldKeyState) newKeyState { return convert(old.ID) }))
}

// The end of a migration was only logged, by each task, and only with --verbose.
func TestTheOverviewShowsTheMigrationOfAnIdlePipeline(t *testing.T) {
	inFleet(t, func(f *fleet) {
		run := func(verb string, shows func(Migration) bool) {
			workers := f.startTwo(`pipeline: p
options: {workers: 2, state_partitions: 4}
sources: {s: {topic: in, schema: {id: int64}, event_time: {expr: "from_unix(id, 's')", out_of_order: 0s}}}
operators: {m: {from: s, ` + verb + `: {by: id}}}
sinks: {totals: {from: m, topic: totals}}
`)
			time.Sleep(15 * time.Second)
			f.endInput()
			o, err := Observe("p").Overview(f.Context(), f.client.Cluster())
			noError(f.T, err)
			if m := o.Stats.Nodes[1].Migration; len(o.Shards) != 2 || !shows(m) || o.Workers[1].Build == "" {
				f.Errorf("%s: %+v on %+v", verb, m, o.Workers)
			}
			for _, w := range workers {
				noError(f.T, w.stop())
			}
		}
		run("first_release", func(m Migration) bool { return m.Partitions == 0 })
		run("faulty_release", func(m Migration) bool { return m.Partitions == 4 && m.Done == 2 && m.Failed == 1 })
		for range 2 {
			run("second_release", func(m Migration) bool { return m.Partitions == 4 && m.Done == 4 && m.Failed == 0 })
		}
	})
}
