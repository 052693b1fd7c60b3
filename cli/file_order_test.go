package cli

import (
	"os"
	"regexp"
	"slices"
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

// Line numbers began again in a rotated log, so its changes lost against rows from later lines of the old file.
func TestChangesFollowRotation(t *testing.T) {
	for _, path := range []string{"a.events", "*.events"} {
		j := editedJob{changingJob{t, t.TempDir(), `pipeline: shop
sources:
  items: {file: DIR/` + path + `, format: debezium, schema: {id: int64, v: string}, table: {key: id}}
sinks:
  out: {from: items, file: DIR/out.csv, format: {csv: {header: false}}}
`}}
		j.write("a.events", `{"op":"c","after":{"id":0,"v":"a"}}`, `{"op":"c","after":{"id":2,"v":"a"}}`, `{"op":"c","after":{"id":1,"v":"a"}}`)
		j.do("run", "").want(t, exitOK)
		j.must(os.Rename(j.path("a.events"), j.path("a.events.1")))
		j.write("a.events", `{"op":"d","before":{"id":2,"v":"a"}}`, `{"op":"u","after":{"id":1,"v":"c"}}`)
		j.do("run", "").want(t, exitOK)
		j.wantTable("out.csv", 1, "0,a", "1,c")
	}
}

func TestRotatedFilesShowTheirOwnLines(t *testing.T) {
	j := editedJob{changingJob{t, t.TempDir(), `pipeline: shop
sources:
  items: {file: DIR/a.log, format: json, schema: {v: string}, record: {at: line}}
operators:
  numbers: {from: items, map: {at: at, v: int(v)}}
sinks:
  out: {from: numbers, file: DIR/out.csv, format: {csv: {header: false}}}
  bad: {from: errors, file: DIR/bad.jsonl, format: json}
`}}
	j.write("a.log", `{"v":"10"}`, `{"v":"20"}`)
	j.do("run", "").want(t, exitOK)
	j.must(os.Rename(j.path("a.log"), j.path("a.log.1")))
	j.write("a.log", `{"v":"30"}`, `{"v":}`, `{"v":"x"}`)
	j.do("run", "").want(t, exitOK)
	j.wantLines("out.csv", "1,10", "2,20", "1,30")
	bad, err := os.ReadFile(j.path("bad.jsonl"))
	j.must(err)
	offsets := regexp.MustCompile(`"offset":\d+`).FindAllString(string(bad), -1)
	if slices.Sort(offsets); !slices.Equal(offsets, []string{`"offset":2`, `"offset":3`}) {
		t.Errorf("the error rows are not those of lines 2 and 3:\n%s", bad)
	}
}
