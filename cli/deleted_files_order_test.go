package cli

import (
	"os"
	"testing"
)

// A new file got the number of a deleted one, so its changes lost against rows from later lines of that file.
func TestChangesFollowDeletedFiles(t *testing.T) {
	j := editedJob{changingJob{t, t.TempDir(), `pipeline: shop
sources:
  items: {file: DIR/*.events, format: debezium, schema: {id: int64, v: string}, table: {key: id}}
sinks:
  out: {from: items, file: DIR/out.csv, format: {csv: {header: false}}}
`}}
	j.write("a.events", `{"op":"c","after":{"id":0,"v":"a"}}`, `{"op":"c","after":{"id":2,"v":"a"}}`, `{"op":"c","after":{"id":1,"v":"a"}}`)
	j.do("run", "").want(t, exitOK)
	j.must(os.Remove(j.path("a.events")))
	j.write("c.events", `{"op":"d","before":{"id":2,"v":"a"}}`, `{"op":"u","after":{"id":1,"v":"c"}}`)
	j.do("run", "").want(t, exitOK)
	j.wantTable("out.csv", 1, "0,a", "1,c")
}
