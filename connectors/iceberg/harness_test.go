package iceberg

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/avro/ocf"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/connectortest"
	"github.com/millrace/millrace/internal/testkit/icebergtest"
	"github.com/millrace/millrace/internal/testkit/sinktest"
)

// TestMain keeps the developer's own account out of the tests.
func TestMain(m *testing.M) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			os.Unsetenv(name)
		}
	}
	os.Setenv("AWS_CONFIG_FILE", os.DevNull)
	os.Setenv("AWS_SHARED_CREDENTIALS_FILE", os.DevNull)
	os.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	debug.SetGCPercent(400) // the heap is small, and most of it is soon garbage
	m.Run()
}

const tableName = "web.t"

// rig is a sink, its outbox and its server.
type rig struct {
	*icebergtest.Server
	t       *testing.T
	columns string
	plan    *connectors.SinkPlan
	sink    connectors.OutboxSink
	box     *connectortest.Outbox
	env     connectors.Env

	warnings  strings.Builder
	rewritten int64
	last      connectors.Delivery
	target    string // as the engine would have committed it
}

func newServer(t *testing.T) *icebergtest.Server {
	s := icebergtest.Start()
	t.Cleanup(s.Close)
	return s
}

// newRig has a sink that may create its table. With a key, the rows are a table.
func newRig(t *testing.T, columns, key, options string) *rig {
	s := newServer(t)
	return rigOn(t, s, columns, key, s.Options()+", table: web.t, create: true, "+options)
}

func rigOn(t *testing.T, s *icebergtest.Server, columns, key, options string) *rig {
	t.Helper()
	r := &rig{Server: s, t: t, columns: columns, box: connectortest.NewOutbox()}
	r.env = connectors.Env{Pipeline: "test", Node: "out", Logger: slog.New(slog.NewTextHandler(&r.warnings, nil))}.WithService(r)
	r.plan = must(sinktest.Plan(sinkSpec, source(columns, key), "iceberg: {"+options+"}"))
	r.restart()
	return r
}

func source(columns, key string) string {
	if key == "" {
		return "schema: {" + columns + "}"
	}
	return "schema: {" + columns + "}, table: {key: [" + key + "]}"
}

// another returns a sink of another pipeline that appends to the same table.
func (r *rig) another() *rig {
	o := rigOn(r.t, r.Server, r.columns, "", r.Options()+", table: web.t")
	o.env.Pipeline = "other"
	o.restart()
	return o
}

func (r *rig) Rewrote(bytes int64) { r.rewritten += bytes }

func (r *rig) restart() {
	sink := must(r.plan.Outbox.New(r.env))
	r.t.Cleanup(func() { _ = sink.Close() })
	r.sink = sink
}

// next returns a delivery with a batch for each text, which has a row of JSON on each line. A delete begins with -.
func (r *rig) next(texts ...string) connectors.Delivery {
	d := r.box.Next()
	from := d.From
	for _, text := range texts {
		var rows []string
		var back []bool
		for line := range strings.Lines(text) {
			row, deletes := strings.CutPrefix(strings.TrimSpace(line), "-")
			rows, back = append(rows, row), append(back, deletes)
		}
		b := sinktest.Rows(r.t, "{"+r.columns+"}", rows...)
		b.Back = back
		d = r.box.Next(b)
	}
	d.From, d.Target = from, r.target
	return d
}

// try makes one attempt, and returns the rejections without their offsets.
func (r *rig) try(d connectors.Delivery) ([]string, error) {
	rejected, err := sinktest.Deliver(r.t, r.sink, d)
	for i := range rejected {
		_, rejected[i], _ = strings.Cut(rejected[i], "/")
	}
	if table := r.Table(tableName); err == nil && table != nil {
		r.last, r.target = d, table.UUID
	}
	return rejected, err
}

func (r *rig) deliver(d connectors.Delivery, wantRejected ...string) {
	r.t.Helper()
	if rejected, err := r.try(d); err != nil || !slices.EqualFunc(rejected, wantRejected, strings.Contains) {
		r.t.Fatalf("rejected %q, want %q; error %v", rejected, wantRejected, err)
	}
}

func (r *rig) send(texts ...string) {
	r.t.Helper()
	r.deliver(r.next(texts...))
}

func (r *rig) check() error { return r.plan.Check(r.t.Context(), r.env) }

func (r *rig) verify() (connectors.Finding, error) {
	d := r.last
	return r.plan.Outbox.Verify(r.t.Context(), r.env,
		connectors.Delivered{UID: d.UID, Start: d.Start, Held: max(d.Start, r.box.Trimmed), To: d.To, Open: d.To, Nonce: d.Nonce, Target: r.target})
}

// edit changes the table's metadata, as another program would. It creates a table that is missing.
func (r *rig) edit(change func(*icebergtest.Table)) {
	t := cmp.Or(r.Table(tableName), icebergtest.NewTable())
	change(t)
	r.SetTable(tableName, t)
}

// define gives the table a new schema. A field is "ID NAME TYPE", with ! after the name if it is required.
func (r *rig) define(fields ...string) {
	r.edit(func(t *icebergtest.Table) {
		t.SchemaID++
		t.Schemas = append(t.Schemas, fmt.Appendf(nil, `{"schema-id":%d,%s`, t.SchemaID, structOf(fields...)[1:]))
	})
}

func structOf(fields ...string) string {
	var all []string
	for _, f := range fields {
		parts := strings.SplitN(f, " ", 3)
		name, required := strings.CutSuffix(parts[1], "!")
		if parts[2][0] != '{' {
			parts[2] = `"` + parts[2] + `"`
		}
		all = append(all, fmt.Sprintf(`{"id":%s,"name":%q,"required":%t,"type":%s}`, parts[0], name, required, parts[2]))
	}
	return `{"type":"struct","fields":[` + strings.Join(all, ",") + "]}"
}

// partition gives the table a new spec, whose one field is p.
func (r *rig) partition(transform string, sourceID int) {
	r.edit(func(t *icebergtest.Table) {
		t.SpecID++
		t.Specs = append(t.Specs, fmt.Appendf(nil, `{"spec-id":%d,"fields":[{"field-id":%d,"name":"p","transform":%q,"source-id":%d}]}`, t.SpecID, 1000+t.SpecID, transform, sourceID))
	})
}

func (r *rig) rollBack(toSnapshot int) {
	r.edit(func(t *icebergtest.Table) { t.Refs["main"] = icebergtest.Ref{SnapshotID: t.Snapshots[toSnapshot].ID} })
}

// once intercepts the next request that matches.
func (r *rig) once(matches func(*http.Request) bool, do icebergtest.Interceptor) {
	var done atomic.Bool
	r.Intercept(func(w http.ResponseWriter, req *http.Request, server http.Handler) {
		if matches(req) && !done.Swap(true) {
			do(w, req, server)
		} else {
			server.ServeHTTP(w, req)
		}
	})
}

// during makes an attempt, and does something while its first request that matches waits.
func (r *rig) during(d connectors.Delivery, matches func(*http.Request) bool, do func()) error {
	waiting, resume, done := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	r.once(matches, func(w http.ResponseWriter, req *http.Request, server http.Handler) {
		close(waiting)
		select {
		case <-resume:
			server.ServeHTTP(w, req)
		case <-r.t.Context().Done():
		}
	})
	go func(s connectors.OutboxSink) { done <- s.Deliver(r.t.Context(), d, func(connectors.RowID, error) {}) }(r.sink)
	select {
	case <-waiting:
	case err := <-done:
		r.t.Fatalf("the attempt ended without that request: %v", err)
	}
	do()
	close(resume)
	return <-done
}

func isCommit(r *http.Request) bool {
	return r.Method == http.MethodPost && strings.Contains(r.URL.Path, "/tables/")
}

func isData(r *http.Request) bool { return strings.HasSuffix(r.URL.Path, ".parquet") }

// answer replaces the answer to a request, which may take effect first.
func answer(status int, takesEffect bool) icebergtest.Interceptor {
	return func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if takesEffect {
			server.ServeHTTP(httptest.NewRecorder(), r)
		}
		_, _ = io.Copy(io.Discard, r.Body)
		icebergtest.Refuse(w, status, "sorry")
	}
}

func (r *rig) wantRows(want ...string) {
	r.t.Helper()
	wantSet(r.t, "rows", r.Rows(tableName), want)
}

func wantSet(t *testing.T, what string, got, want []string) {
	t.Helper()
	if got, want = slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want)); !slices.Equal(got, want) {
		t.Fatalf("the %s are\n%s\nwant\n%s", what, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// wantNoOrphans requires that the store has exactly the files of the table's snapshots.
func (r *rig) wantNoOrphans() {
	r.t.Helper()
	used := map[string]bool{}
	for _, s := range r.Table(tableName).Snapshots {
		used[s.ManifestList] = true
		for _, m := range r.records(s.ManifestList) {
			used[m["manifest_path"].(string)] = true
		}
		for _, f := range r.Files(s) {
			used[f.URL] = true
		}
	}
	wantSet(r.t, "objects", slices.Collect(maps.Keys(r.Objects())), slices.Collect(maps.Keys(used)))
}

func wantText(t *testing.T, got any, want ...string) {
	t.Helper()
	for _, part := range want {
		if !strings.Contains(fmt.Sprint(got), part) {
			t.Errorf("got %v\nwant %s", got, part)
		}
	}
}

type record = map[string]any

// records reads an Avro file with another library than the one that has written it.
func (r *rig) records(url string) (all []record) {
	file := must(ocf.NewReader(bytes.NewReader(r.Objects()[url])))
	defer file.Close()
	for {
		var next record
		err := file.Decode(&next)
		if err == io.EOF {
			return all
		}
		all = append(all, must(next, err))
	}
}

// rewrite replaces an Avro file with one of that other library's writing.
func (r *rig) rewrite(url string, change func([]record)) {
	var out bytes.Buffer
	old, all := must(ocf.NewReader(bytes.NewReader(r.Objects()[url]))), r.records(url)
	defer old.Close()
	w := must(ocf.NewWriter(&out, old.Schema(), ocf.WithSchema(string(old.Metadata()["avro.schema"]))))
	change(all)
	for _, one := range all {
		must(0, w.Encode(one))
	}
	must(0, w.Close())
	r.Put(url, out.Bytes())
}

func (r *rig) manifests() []record { return r.records(r.Table(tableName).Current().ManifestList) }

// entries returns those of the newest manifest.
func (r *rig) entries() []record { return r.records(r.manifests()[0]["manifest_path"].(string)) }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// n returns a row with that one column.
func n(value int) string { return fmt.Sprintf(`{"n":%d}`, value) }
