package builtin_test

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
)

// Every type goes through every format, sink and source that needs no server: one pipeline writes the values, and
// another reads them. A value arrives equal or is an error row, and a format judges it alike on every route.
// A quick run takes only quickTypes, and only json along all routes.
//
// A new type needs a line in samples, a new format one in formats, and a new connector one in routes.

const errorRowsFile = "testdata/errorrows.txt"

var update = flag.Bool("update", false, "rewrite "+errorRowsFile)

// quickTypes are declared types among samples.
var quickTypes = []string{"int64|null", "float64", "decimal(2)", "string", "bytes", "timestamp(ms)", "[int64]"}

// takesType reports whether this run tests a declared type.
func takesType(declared string) bool {
	return testseed.Full() || *update || slices.Contains(quickTypes, declared)
}

// A format is how a sink writes and a source reads.
type format struct {
	name, written, read string
	table               bool // the source is one, keyed by id
	// lacks holds the values that the format cannot tell from another, and that other; its reference says so.
	lacks map[string]string
	// skips lists the subjects for which written is not what the format's real writers send.
	skips []string
}

var oneNull = map[string]string{"json|null: json null": "null"}

var formats = []format{
	{name: "json", lacks: oneNull},
	{name: "csv", written: "{csv: {formulas: keep}}"},
	{name: "tsv", written: `{csv: {delimiter: "\t", formulas: keep}}`, read: `{csv: {delimiter: "\t"}}`},
	// A table stores -0 as 0. Debezium writes JSON as a string, dates as days, and the ends of int64 for infinite times.
	{name: "debezium", written: "json", table: true, lacks: map[string]string{"float64: -0": "0"},
		skips: []string{"json as json", "json|null as json|null", "[json] as [json]", "int64 as timestamp(ms)", "int64 as date"}},
	{name: "lines", lacks: map[string]string{"string|null alone: null": `""`}},
	{name: "bytes"},
	{name: "avro"},
	{name: "protobuf", lacks: map[string]string{"[int64]: null": "[]", `{"*": int64}: null`: "[]"}},
	{name: "json_schema", lacks: oneNull},
	{name: "parquet"},
}

// subjects returns the samples, each as a conversion to itself, and then the conversions.
var subjects = sync.OnceValue(func() (all []conversion) {
	for _, s := range samples {
		all = append(all, conversion{sample: s, readAs: s.declared, want: s.values})
	}
	return append(all, conversions...)
})

func (s sample) schema(declared string) string {
	if s.alone {
		return "v: " + declared
	}
	return "id: int64, v: " + declared
}

func (s sample) row(i int, value any) members {
	if s.alone {
		return asMembers(value)
	}
	return append(members{i}, asMembers(value)...)
}

// text describes the row of value i as a declared type.
func (s sample) text(t *testing.T, declared string, i int, value any) string {
	schema, err := columnar.ParseSchema(s.schema(declared))
	if err != nil {
		t.Fatal(err)
	}
	return describe(schema, batchOf(schema, s.row(i, value)).Cols, 0)
}

func TestTypesAndFormatsAreListed(t *testing.T) {
	for _, name := range columnar.TypeNames {
		if !slices.ContainsFunc(samples, func(s sample) bool { return s.declared == name }) {
			t.Errorf("samples lacks the type %s", name)
		}
	}
	for _, name := range quickTypes {
		if !slices.ContainsFunc(samples, func(s sample) bool { return s.declared == name }) {
			t.Errorf("samples lacks the quick type %s", name)
		}
	}
	for _, f := range codec.List() {
		if f.Name != "probe" && f.Name != "jsonl" && !slices.ContainsFunc(formats, func(o format) bool { return o.name == f.Name }) {
			t.Errorf("formats lacks %s", f.Name)
		}
	}
}

func TestEveryTypeThroughEveryFormat(t *testing.T) {
	if dir := testseed.MemoryDir(); dir != "" {
		defer os.RemoveAll(dir)
		t.Setenv("TMPDIR", dir)
	}
	t.Setenv("MILLRACE_CONFIG_DIR", os.DevNull)
	for _, name := range []string{"MILLRACE_BROKERS", "MILLRACE_PROFILE", "MILLRACE_REGISTRY"} {
		t.Setenv(name, "")
	}
	allRoutes := !strings.Contains(flag.Lookup("test.run").Value.String(), "/")
	refusing := map[string][]string{} // formats, by value
	for _, f := range formats {
		var first []string
		firstRoute := ""
		for _, r := range routes {
			enough := firstRoute != "" && f.name != "json" && testseed.Size(0, 1) == 0
			if enough || r.formats != nil && !slices.Contains(r.formats, f.name) {
				continue
			}
			t.Run(f.name+"/"+r.name, func(t *testing.T) {
				failed, tried := newTrial(t).roundTrip(r, f)
				switch {
				case !tried:
				case firstRoute == "":
					first, firstRoute = failed, r.name
				case !slices.Equal(failed, first):
					t.Errorf("the error rows are\n%s\nbut through %s they are\n%s", strings.Join(failed, "\n"), firstRoute, strings.Join(first, "\n"))
				}
			})
		}
		if firstRoute == "" && allRoutes {
			t.Errorf("no route takes %s", f.name)
		}
		for _, value := range first {
			refusing[value] = append(refusing[value], f.name)
		}
	}
	if allRoutes {
		checkErrorRows(t, refusing)
	}
}

func checkErrorRows(t *testing.T, refusing map[string][]string) {
	text := "# The values that are error rows, and in which formats. Rewrite it with go test ./connectors/builtin -update.\n"
	for _, value := range slices.Sorted(maps.Keys(refusing)) {
		text += fmt.Sprintf("%-60s %s\n", value, strings.Join(refusing[value], " "))
	}
	if *update {
		if err := os.WriteFile(errorRowsFile, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	recorded, err := os.ReadFile(errorRowsFile)
	want := ""
	for line := range strings.Lines(string(recorded)) {
		kind, _, _ := strings.Cut(line, ": ")
		if strings.HasPrefix(line, "#") || takesType(strings.TrimSuffix(kind, " alone")) {
			want += line
		}
	}
	if err != nil || want != text {
		t.Errorf("%s is not current (%v); for the types of this run it would be:\n%s", errorRowsFile, err, text)
	}
}

// A leg is the nodes that carry one subject.
type leg struct {
	conversion
	name         string
	source, sink string // of the pipeline that writes
}

// roundTrip writes and reads all subjects that the route takes in a format, and returns the samples' values that
// were error rows.
func (tr *trial) roundTrip(r route, f format) (failed []string, tried bool) {
	reader := func(l leg) string {
		table := map[bool]string{true: ", table: {key: id}"}[f.table]
		return fmt.Sprintf("%s: {%s, format: %s, schema: {%s}%s}", l.name, r.source(tr, l.name), cmp.Or(f.read, f.name), l.schema(l.readAs), table)
	}
	probe := func(l leg) string {
		return fmt.Sprintf("%s: {from: %[1]s, file: %q, format: probe}", l.name, tr.path(l.name+".arrived"))
	}
	var legs []leg
	var refused error
	for n, c := range subjects() {
		if !takesType(c.declared) || slices.Contains(f.skips, c.declared+" as "+c.readAs) {
			continue
		}
		l, input := leg{conversion: c, name: fmt.Sprint("s", n)}, ""
		for i := range slices.Backward(c.values) { // the ordinary value marks the end
			input += fmt.Sprintln(n, i)
		}
		l.source = fmt.Sprintf("%s: {file: %q, format: probe, schema: {%s}}", l.name, tr.write(l.name+".in", input), c.schema(c.declared))
		l.sink = fmt.Sprintf("%s: {from: %[1]s, %s, format: %s}", l.name, r.sink(tr, l.name), cmp.Or(f.written, f.name))
		if err := cmp.Or(check(l.source, l.sink), check(reader(l), probe(l))); err == nil {
			legs = append(legs, l)
		} else {
			refused = err
		}
	}
	if len(legs) == 0 {
		return nil, false
	}
	each := func(text func(leg) string) (all []string) {
		for _, l := range legs {
			all = append(all, text(l))
		}
		return all
	}
	tr.run("write", each(func(l leg) string { return l.source }), each(func(l leg) string { return l.sink }), func() {}, func() bool { return false })
	tr.run("read", each(reader), each(probe), func() {
		var senders sync.WaitGroup
		for _, l := range legs {
			if r.forward != nil {
				senders.Go(func() { r.forward(tr, l.name) })
			}
		}
		senders.Wait()
	}, func() bool {
		return !slices.ContainsFunc(legs, func(l leg) bool {
			return !slices.Contains(tr.lines(l.name+".arrived"), l.text(tr.T, l.readAs, 0, l.want[0]))
		})
	})
	for _, l := range legs {
		failed = append(failed, tr.judge(l, f)...)
	}
	if refused != nil && f.name != "lines" && f.name != "bytes" && !f.table { // those take only one column, and only rows with a key
		tr.Error(refused)
	}
	return failed, true
}

func check(source, sink string) error {
	_, err := dsl.Parse("p.yaml", fmt.Appendf(nil, "pipeline: p\nsources: {%s}\nsinks: {%s}\n", source, sink), dsl.Catalog{})
	return err
}

// judge compares what has arrived with what was written, and returns the values of a sample that were error rows.
func (tr *trial) judge(l leg, f format) (failed []string) {
	arrived, missing := tr.lines(l.name+".arrived"), 0
	kind := l.declared + map[bool]string{true: " alone"}[l.alone]
	for i, value := range l.values {
		written := l.text(tr.T, l.declared, i, value)
		if !l.alone {
			_, written, _ = strings.Cut(written, " ")
		}
		name, at := fmt.Sprintf("%s: %.40s", kind, written), -1
		if _, fails := l.want[i].(errorRow); !fails {
			want := l.text(tr.T, l.readAs, i, l.want[i])
			if other, lacks := f.lacks[name]; lacks {
				want = strings.TrimSuffix(want, written) + other
			}
			if at = slices.Index(arrived, want); at < 0 && l.readAs != l.declared {
				tr.Errorf("%s is not read as %s", name, l.readAs)
			}
		}
		if at >= 0 {
			arrived = slices.Delete(arrived, at, at+1)
		} else if missing++; l.readAs == l.declared {
			failed = append(failed, name)
		}
	}
	var causes []string
	for _, row := range slices.Concat(tr.lines("write.errors"), tr.lines("read.errors")) {
		if strings.HasPrefix(row, fmt.Sprintf(`{"node":%q`, l.name)) {
			causes = append(causes, row)
		}
	}
	if len(arrived) > 0 || missing != len(causes) {
		tr.Errorf("%s as %s: %d values are missing (%q), and these came instead: %.80q; the error rows are %.160q", kind, l.readAs, missing, failed, arrived, causes)
	}
	return failed
}
