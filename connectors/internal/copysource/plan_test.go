package copysource

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/operators/columnar"
)

type faultless struct{ Server }

func (faultless) Faults(Member) error { return nil }

// catalogOf reads tables, each as its ID, its name and its columns. A column - was dropped.
func catalogOf(text string) (all []*Definition) {
	for table := range strings.SplitSeq(text, ",") {
		words := strings.Fields(table)
		d := &Definition{ID: words[0], Schema: "s", Name: words[1], Key: words[2:3]}
		for i, name := range words[2:] {
			if name != "-" {
				d.Columns = append(d.Columns, Column{Copy: dbcopy.Column{ID: i + 1, Name: name, Type: columnar.Type{Kind: columnar.Int64}}, Fill: &capture.Value{Presence: capture.Null}})
			}
		}
		all = append(all, d)
	}
	return all
}

func TestPlan(t *testing.T) {
	pin, _ := parsePattern("t.pin", 3, wildcard("*"))
	o := origin{&Selection{excludeColumns: patterns{pin}}, func(connectors.Env) Server { return faultless{} }}
	kinds := map[dbcopy.Kind]string{dbcopy.Define: "define", dbcopy.Begin: "begin", dbcopy.Drop: "drop", dbcopy.Suspend: "suspend"}
	for now, want := range map[string]string{
		"7 t id b pin c":             "define 7 t id=1 b=2 c=4;",
		"7 u id a code pin":          "define 7 u id=1 a=2;",
		"7 t id - a":                 "define 7 t id=1;",
		"7 t id - pin a":             "begin 7 t id=1 a=4;",
		"8 t id pin b a":             "begin 7 t id=1 b=4 a=2;",
		"8 t id a code":              "begin 7 t id=1 a=2;",
		"8 u id":                     "drop 7 t id=1 a=2;begin 8 u id=1;",
		"7 t pin a":                  "suspend 7 t a=2;",
		"7 t id a pin, 8 new id pin": "define 7 t id=1 a=2;begin 8 new id=1 pin=2;",
	} {
		s := o.newSource(connectors.Env{})
		was, err := decodeRecord(s.newPlan(nil, nil, catalogOf("7 t id a pin")).records[0].encode())
		if err != nil {
			t.Fatal(err)
		}
		was.State = following
		var got strings.Builder
		for _, e := range s.newPlan([]byte("somewhere"), []*record{was}, catalogOf(now)).events {
			fmt.Fprint(&got, kinds[e.Kind], " ", e.Table.ID, " ", e.Table.Name)
			for _, c := range e.Table.Columns {
				fmt.Fprint(&got, " ", c.Name, "=", c.ID)
			}
			got.WriteString(";")
		}
		if got.String() != want {
			t.Errorf("%s: got %s, want %s", now, &got, want)
		}
	}
}

func TestPause(t *testing.T) {
	for tookMs, want := range map[int64]time.Duration{0: 5 * time.Second, 3000: time.Minute, 60000: 10 * time.Minute} {
		if got := (&record{SnapshotMs: tookMs}).pause(); got != want {
			t.Errorf("after %d ms: got %v, want %v", tookMs, got, want)
		}
	}
}
