package infer

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/sinktest"
	"github.com/millrace/millrace/internal/testkit/sourcetest"
)

// A folder's schema was that of its newest file, so an added column made create fail, and a dropped one was missed.
func TestAFolderOfContainers(t *testing.T) {
	type file struct{ name, schema, row string } // without a schema, the row is its text
	for name, c := range map[string]struct {
		files      []file // the oldest first
		yaml, note string
	}{
		"added and dropped": {[]file{{"a", "id: int64, old: bool, o: {x: int64}", `{"id":1,"old":true,"o":{"x":1}}`}, {"b", "id: int64, tax: int64, o: {y: int64}", `{"id":2,"tax":3,"o":{"y":1}}`}},
			"id: int64 tax: int64|null o: y: int64|null x: int64|null old: bool|null", "differ in their columns"},
		"wider": {[]file{{"a", "x: float64, d: decimal(3), l: [{a: int64}]", `{"x":1.5,"d":1.125,"l":[{"a":1}]}`}, {"b", "x: int64, d: decimal(1), l: [{b: bool}]", `{"x":2,"d":1.5,"l":[]}`}},
			"x: float64 d: decimal(3) l: [{b: bool|null, a: int64|null}]", "all 2 that were compared"},
		"manifest": {[]file{{"day=1/a", "id: int64", `{"id":1}`}, {"manifest", "", "day=1/a"}},
			"schema: id: int64 day: string|null", "Only the"},
		"date": {[]file{{"a", "date: timestamp, pickup: timestamp", `{"date":"2026-03-04T00:00:00Z","pickup":"2026-03-04T10:00:00Z"}`}, {"b", "date: timestamp, pickup: timestamp", `{"date":"2026-03-05T00:00:00Z","pickup":"2026-03-05T10:00:00Z"}`}},
			"field: pickup", ""},
		"only dates": {[]file{{"a", "day: date", `{"day":"2026-03-04"}`}}, "day: date event_time: expr: timestamp(day)", ""},
	} {
		for _, format := range []string{"parquet", "avro"} {
			t.Run(name+" in "+format, func(t *testing.T) {
				dir, rows := t.TempDir(), 0
				for i, f := range c.files {
					path, content := filepath.Join(dir, f.name), []byte(f.row)
					if f.schema != "" {
						path, content, rows = path+"."+format, sourcetest.Container(t, format, sinktest.Rows(t, f.schema, f.row)), rows+1
					}
					for _, err := range []error{os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, content, 0o644), os.Chtimes(path, time.Time{}, time.Unix(1e9+int64(i), 0))} {
						if err != nil {
							t.Fatal(err)
						}
					}
				}
				s, err := Containers(t.Context(), dir)
				if expect(t, s, err, c.yaml, c.note); s.Rows != rows || s.Failed > 0 {
					t.Errorf("read %d rows of %d, and %d failed", s.Rows, rows, s.Failed)
				}
			})
		}
	}
}
