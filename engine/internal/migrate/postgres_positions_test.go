package migrate

import (
	"encoding/json"
	"testing"

	"github.com/millrace/millrace/engine/internal/committed"
)

// conformance/postgres continues the archives that have such positions.
func TestPostgresPositions(t *testing.T) {
	const origin = `"origin":{"system":"7301","slot":"millrace_shop_orders"}`
	for _, c := range []struct{ name, old, want string }{
		{"between transactions", `{"version":1,` + origin + `,"lsn":9007199254740993}`,
			`{"last":{"lsn":9007199254740993},"lsn":9007199254740993,` + origin + `,"spaces":"unchecked","version":2}`},
		{"within a transaction", `{"version":1,` + origin + `,"lsn":7,"commit":9,"changes":3}`,
			`{"changes":3,"commit":9,"last":{"lsn":9,"time":-1},"lsn":7,"mixed":9,` + origin + `,"spaces":"unchecked","version":2}`},
		{"padded", `{"version":1,"lsn":7,"last":{"lsn":5,"time":2},"padding":"kept",` + origin + `}`,
			`{"last":{"lsn":5,"time":2},"lsn":7,` + origin + `,"spaces":"unchecked","version":2}`},
		{"trimmed", `{"version":1,"lsn":7,"last":{"lsn":5,"time":2},"padding":"trimmed",` + origin + `}`,
			`{"last":{"lsn":5,"time":2},"lsn":7,` + origin + `,"version":2}`},
		{"a member's", `{"version":2,"lsn":7,` + origin + `}`, `{"version":2,"lsn":7,` + origin + `}`},
		{"another connector's", `{"version":1,"lsn":7}`, `{"version":1,"lsn":7}`},
		{"no JSON", "\x02\x00", "\x02\x00"},
	} {
		type record struct {
			Position  []byte `json:"position"`
			Watermark int64  `json:"watermark"`
		}
		const key = "split/removed/Y2hhbmdlcw"
		value, _ := json.Marshal(record{[]byte(c.old), 4})
		p := &Pipeline{Records: committed.Records{key: value}}
		for range 2 { // as after a crash
			var got record
			if err := raisePostgresPositions(t.Context(), p); err != nil {
				t.Fatal(err)
			}
			if err := json.Unmarshal(p.Records[key], &got); err != nil || string(got.Position) != c.want || got.Watermark != 4 {
				t.Errorf("%s: got %s with the watermark %d, %v; want %s", c.name, got.Position, got.Watermark, err, c.want)
			}
		}
	}
}
