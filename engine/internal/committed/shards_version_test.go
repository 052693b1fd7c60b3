package committed

import (
	"strings"
	"testing"

	_ "github.com/millrace/millrace/connectors/topic"
	_ "github.com/millrace/millrace/connectors/webhook"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators"
	_ "github.com/millrace/millrace/operators/builtin"
)

const versionedFile = `pipeline: p
options: {state_partitions: 4, epoch_max: 1s}
sources:
  s:
    topic: in
    schema: {k: string, v: int64, w: int64, at: timestamp}
    event_time: {field: at, out_of_order: 5s}
operators:
  f: {from: s, filter: v > 0}
  t:
    from: f
    aggregate: {by: k, compute: {total: sum(v)}}
sinks:
  o: {from: t, topic: out}
  h: {from: f, http: {url: "https://one.example/rows", secret: whsec_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA, headers: {Authorization: one}}}
`

func TestVersionAndShape(t *testing.T) {
	hashes := func(file string) (version, shape string) {
		g, err := dsl.Parse("p.yaml", []byte(file), dsl.Catalog{})
		if err != nil {
			t.Fatal(err)
		}
		p := plan.New(g)
		return Version(p), Shape(p)
	}
	version, shape := hashes(versionedFile)
	for _, edit := range []struct{ old, new, changes string }{
		{"pipeline: p", "# a comment\n\npipeline: p\ndescription: sums", ""},
		{"epoch_max: 1s", "epoch_max: 2s, workers: 3", ""},
		{"    from: f\n", "    from: f\n    parallelism: 2\n    description: sums\n", ""},
		{"one.example", "two.example", ""},
		{"whsec_A", "whsec_B", ""},
		{"Authorization: one", "Authorization: two", ""},
		{"v > 0", "v > 1", "version"},
		{"pipeline: p", "pipeline: p\non_error: drop", "version"},
		{"out_of_order: 5s", "out_of_order: 6s", "version"},
		{"topic: out", "topic: other", "version"},
		{"  o: {from: t, topic: out}\n", "  o: {from: t, topic: out}\n  p: {from: f, topic: other}\n", "version"},
		{"state_partitions: 4", "state_partitions: 8", "version and shape"},
		{"topic: in", "topic: other", "version and shape"},
		{"sum(v)", "sum(w)", "version and shape"},
		{"by: k", "by: w", "version and shape"},
		{"w: int64", "w: string", "version and shape"},
		{"  h:", "  hook:", "version and shape"},
	} {
		v, s := hashes(strings.Replace(versionedFile, edit.old, edit.new, 1))
		var changed []string
		if v != version {
			changed = append(changed, "version")
		}
		if s != shape {
			changed = append(changed, "shape")
		}
		if got := strings.Join(changed, " and "); got != edit.changes {
			t.Errorf("%q changes %q, want %q", edit.new, got, edit.changes)
		}
	}
}

func TestShapeCoversPartials(t *testing.T) {
	g, err := dsl.Parse("p.yaml", []byte(versionedFile), dsl.Catalog{})
	if err != nil {
		t.Fatal(err)
	}
	p := plan.New(g)
	op, first := p.Stages[0].Head.Op, Shape(p)
	op.Combine.Version++
	second := Shape(p)
	if op.Combine = nil; second == first || Shape(p) == first || Shape(p) == second {
		t.Errorf("the shapes are %s, with other partials %s, and without any %s", first, second, Shape(p))
	}
	without := Shape(p)
	if op.Combine = (&operators.Combining{Scope: operators.OneWorker}); Shape(p) != without {
		t.Error("partials that do not travel change the shape")
	}
}
