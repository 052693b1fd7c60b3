package file

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/connectors"
)

// TestEmptiedTableFile: a failed export left a reference file of 0 bytes. The table was emptied
// without a word, and an inner join dropped every row.
func TestEmptiedTableFile(t *testing.T) {
	formats := []struct{ name, rows, noRows string }{
		{"csv", "n,s\n1,a\n", "n,s\n"},
		{"json", `{"n": 1, "s": "a"}`, "[]"},
	}
	const emptyGzip = "\x1f\x8b\x08\x00\x00\x00\x00\x00\x00\x03\x03\x00\x00\x00\x00\x00\x00\x00\x00\x00"
	for _, f := range formats {
		for _, blank := range []string{"", "\r\n", "\xef\xbb\xbf", "\xff\xfe\n\x00", emptyGzip} {
			for _, endless := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s %q endless %t", f.name, blank, endless), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						table := newExportedTable(t, "t", f.name, endless)
						table.export("t", f.rows, 1, "")
						table.export("t", blank, 1, "keeping the current table because its file is empty")
						table.export("t", f.noRows, 0, "")
					})
				})
			}
		}
	}
}

func TestEmptyFilesOfAPattern(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := newExportedTable(t, "part*", "csv", true)
		table.export("part1", "", 0, "has no rows from it")
		table.export("part1", "n,s\n1,a\n", 1, "")
		table.export("part2", "n,s\n2,b\n", 2, "")
		table.export("part3", "", 2, "has no rows from it")
		table.export("part2", "n,s\n2,b\n3,c\n", 3, "part3")
		table.export("part1", "", 3, "keeping the current table")
	})
}

// exportedTable is a table whose files are written in one piece.
type exportedTable struct {
	tableTrial
	endless bool
	log     bytes.Buffer
}

func newExportedTable(t *testing.T, path, formatName string, endless bool) *exportedTable {
	t.Helper()
	e := &exportedTable{tableTrial: tableTrial{t: t, dir: t.TempDir()}, endless: endless}
	plan, err := SourceSpec.Plan(connectors.SourceInput{Name: "in", Config: config(path, false, 1<<20), Format: format(formatName), Schema: numbered(t), Table: true})
	if err == nil {
		e.source, err = plan.New(connectors.Env{Dir: e.dir, Endless: endless, Logger: slog.New(slog.NewTextHandler(&e.log, nil))}, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	return e
}

// export writes a file and checks the table's size and the warning, which must come once.
func (e *exportedTable) export(name, text string, rows int, warning string) {
	e.t.Helper()
	e.log.Reset()
	e.put(e.dir+"/"+name, text, os.O_TRUNC)
	if e.reader == nil || !e.endless {
		e.number, e.rows = 0, nil
		e.open()
	}
	for began := time.Now(); e.read() && time.Since(began) < 5*quietPeriod; {
	}
	if len(e.last) != rows {
		e.t.Errorf("after %q the table holds %q, want %d rows", text, e.last, rows)
	}
	if log := e.log.String(); warning == "" && log != "" || warning != "" && strings.Count(log, warning) != 1 {
		e.t.Errorf("after %q it warns %q, want %q", text, log, warning)
	}
}
