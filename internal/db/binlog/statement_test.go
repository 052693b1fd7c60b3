package binlog

import (
	"encoding/binary"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/db/mysqlconn"
)

// statements returns the effect of each statement in testdata.
func statements(t testing.TB) map[string]string {
	data, err := os.ReadFile("testdata/statements.txt")
	if err != nil {
		t.Fatal(err)
	}
	effects := map[string]string{}
	for paragraph := range strings.SplitSeq(strings.TrimSpace(string(data)), "\n\n") {
		lines := strings.Split(paragraph, "\n\t")
		for _, text := range lines[1:] {
			effects[strings.ReplaceAll(text, "¶", "\n")] = lines[0]
		}
	}
	return effects
}

func effectOf(text, charset string) Effect {
	mode, rest, ok := strings.Cut(text, ": ")
	if ok {
		text = rest
	}
	bits := map[string]uint64{"ansi": modeANSIQuotes, "mssql": modeBrackets, "verbatim": modeNoBackslash, "strict": modeStrict}[mode]
	status := append(binary.LittleEndian.AppendUint64([]byte{1}, bits), 4, 1, 0, 1, 0, 1, 0)
	s := Statement{[]byte(text), []byte("shop"), status, &Dialect{true, map[int]Charset{1: {Name: charset}}}}
	return s.Effect(mysqlconn.Name{Database: "shop", Table: "t"}, mode == "folded")
}

func TestEffects(t *testing.T) {
	kinds := strings.Fields("None Truncates Alters Swaps Replaces Writes WritesElsewhere")
	for text, want := range statements(t) {
		e := effectOf(text, "utf8mb4")
		var modified []string
		for _, d := range e.Modified {
			if e.Renamed[d.Column] == "" {
				modified = append(modified, fmt.Sprintf("{%s %s}", d.Column, d.As))
			}
		}
		got := fmt.Sprintf("%s %s %v %v %v", kinds[e.Kind], e.Verb, e.Dropped, modified, e.AddsNothing)
		if e.Keys != nil {
			got += fmt.Sprint(" ", e.Keys)
		}
		if e.Recodes {
			got += " recodes"
		}
		if got != want {
			t.Errorf("%s:\n got %s\nwant %s", text, got, want)
		}
	}
	if e := effectOf("ALTER TABLE t COMMENT '\x95\\', DROP a", "sjis"); len(e.Dropped) != 1 {
		t.Errorf("half a character counts as a backslash: %+v", e)
	}
}

func FuzzEffect(f *testing.F) {
	for text := range statements(f) {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, charset := range []string{"utf8mb4", "gbk"} {
			if e := effectOf(text, charset); (e.Kind == None) != (e.Verb == "") {
				t.Errorf("got %+v", e)
			}
		}
	})
}
