package cli

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// withOwnVerbs is the variable that makes the program register its own http, postgres and avro.
const withOwnVerbs = "MILLRACE_TEST_OWN_VERBS"

func init() {
	if os.Getenv(withOwnVerbs) == "" {
		return
	}
	generate, _ := connectors.Default.Source("generate")
	source := *generate
	source.Name = "postgres"
	connectors.RegisterSource(&source)

	json, _ := codec.Lookup("json")
	codec.Register(&codec.Format{Name: "avro", Fields: json.Fields, Schema: json.Schema, NewDecoder: json.NewDecoder, NewEncoder: json.NewEncoder})
	topic.SinkSpec.Formats = append(topic.SinkSpec.Formats, "avro")

	connectors.RegisterSink(&connectors.SinkSpec{Name: "http", Formats: []string{"avro"}, Default: "avro",
		Plan: func(connectors.SinkInput) (*connectors.SinkPlan, error) {
			return &connectors.SinkPlan{AfterCommit: func(connectors.Env) (connectors.AfterCommitSink, error) { return ownSink{}, nil }}, nil
		}})
}

type ownSink struct{}

func (ownSink) Write(b *columnar.Batch, _ func(int32, error)) error {
	for range b.Selected() {
		fmt.Println("own sink")
	}
	return nil
}
func (ownSink) Committed(context.Context) error { return nil }
func (ownSink) Aborted()                        {}
func (ownSink) Close() error                    { return nil }

// A program with its own verb would have panicked at its start, once a built-in took that name.
func TestOwnVerbsWin(t *testing.T) {
	t.Parallel()
	path := file(t, "own.yaml", `
pipeline: own
sources:
  rows: {postgres: {rows: 2, fields: [{name: n, kind: sequence}]}}
sinks:
  out: {from: rows, http: {}}
  copy: {from: rows, topic: copy, format: avro}
`)
	cmd := exec.CommandContext(t.Context(), program(t), withTestDefaults([]string{"run", path})...)
	cmd.Env = append(os.Environ(), withOwnVerbs+"=1")
	if out, err := cmd.CombinedOutput(); err != nil || strings.Count(string(out), "own sink\n") != 2 {
		t.Errorf("%v\n%s", err, out)
	}
}

// givesWay checks that a program can take the name of each built-in that is not reserved.
func givesWay[Spec any](t *testing.T, kind naming.Kind, name string, builtin *Spec) {
	if naming.Add(map[string]*Spec{name: builtin}, kind, name, new(Spec)) == naming.Reserved(kind, name) {
		t.Errorf("%s %s does not give way to a program's; register it with naming.Builtin", kind, name)
	}
}

func TestBuiltInsGiveWay(t *testing.T) {
	for _, s := range connectors.Default.Sources() {
		givesWay(t, naming.Source, s.Name, s)
	}
	for _, s := range connectors.Default.Sinks() {
		givesWay(t, naming.Sink, s.Name, s)
	}
	for _, f := range codec.List() {
		givesWay(t, naming.Format, f.Name, f)
	}
	for _, s := range operators.Default.List() {
		givesWay(t, naming.Operator, s.Name, s)
	}
}
