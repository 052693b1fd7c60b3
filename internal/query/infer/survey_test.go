package infer

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// surveyed returns the survey of a text, as a query makes it.
func surveyed(t *testing.T, name, text string) *Survey {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	s, err := FilesForQuery(t.Context(), connectors.Env{}, path, Hints{}, false)
	if err != nil {
		t.Fatal(err)
	}
	v, err := s.SurveyFiles(t.Context(), question.NoLimit)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// declaration returns the options of a survey's guess, and the types in which a query would show its columns.
func declaration(t *testing.T, v *Survey, keep func(*Column) bool) string {
	t.Helper()
	s, err := v.Guess(keep)
	if err != nil {
		t.Fatal(err)
	}
	var types []string
	for _, c := range s.Columns {
		types = append(types, c.Name()+":"+s.TypeFor(c, question.Shown).Values())
	}
	slices.Sort(types)
	return fmt.Sprint(types, s.options, s.Lists())
}

// The survey keeps only examples. They must lead to the guess that the rows themselves give in the sample.
func TestSurveyEqualsASampleWithTheOddRows(t *testing.T) {
	values := []string{
		"1", "-40", "2.5", "1.25", "2.50", "0.125", "1e3", "1500000000", "9007199254740993", "9999999999999999999", "true", "null",
		`"007"`, `"7"`, `"1,000"`, `"3,5"`, `"1.249,50"`, `"yes"`, `"no"`, `"NA"`, `"many"`, `"5 kg"`, `"Köln"`,
		`"2026-03-04"`, `"2026-02-30"`, `"2026-03-04T10:00:00Z"`, `"03/04/2026"`, `"13/04/2026"`, `"04/13/2026"`, `"03/04/2026 10:00"`,
		`{"a":1}`, `{"a":0.5}`, `{"b":{"c":1}}`, "[1]", "[0.5]", `["a"]`, "[true]",
	}
	for seed := range testseed.Explore(testseed.Size(20, 300)) {
		r := rand.New(rand.NewPCG(seed, 0))
		name, header, row := "a.jsonl", "", `{"n":1,"v":%s}`+"\n"
		if r.IntN(2) == 0 {
			name, header, row = "a.csv", "n,v\n", "1,%s\n"
		}
		draw := func() string { return fmt.Sprintf(row, values[r.IntN(len(values))]) }
		usual, odd := draw(), draw()+draw()+draw()
		start, rest := header+strings.Repeat(usual, headLines), strings.Repeat(usual, QueryRecords)
		want := declaration(t, surveyed(t, name, start+odd+rest), nil)
		if got := declaration(t, surveyed(t, name, start+rest+odd), nil); got != want {
			t.Errorf("seed %d: %q after %q gives %s, but in the sample %s", seed, odd, usual, got, want)
		}
	}
}

func TestSurveyKeepsATypeDespiteStrays(t *testing.T) {
	v := surveyed(t, "a.jsonl", strings.Repeat(`{"n":1,"b":true,"o":{"a":1}}`+"\n", 1500)+`{"n":"many","b":"maybe","o":5} {"n":0.125}`)
	if got := declaration(t, v, nil); !strings.HasPrefix(got, "[b:json n:json o:json]") {
		t.Errorf("got %s", got)
	}
	if got := declaration(t, v, func(*Column) bool { return true }); !strings.HasPrefix(got, "[b:bool n:float64 o.a:int64]") {
		t.Errorf("with keep, got %s", got)
	}
}

func TestSurveyStaysSmall(t *testing.T) {
	var text strings.Builder
	text.WriteString(strings.Repeat(`{"n":1}`+"\n", QueryRecords))
	for i := range 20_000 {
		fmt.Fprintf(&text, `{"n":"%x-%o","o":{"key%d":1}}`+"\n", i*7919, i, i)
	}
	if v := surveyed(t, "a.jsonl", text.String()); v.rows != QueryRecords+20_000 || len(v.examples) > 200 || v.fields > 2*maxMembers {
		t.Errorf("%d rows give %d examples of %d fields", v.rows, len(v.examples), v.fields)
	}
}

func TestMayBeHeader(t *testing.T) {
	for text, want := range map[string]bool{
		"at,path,ms": true, "k;v\r": true, "k,v\na,1": false, "a,1": false, `{"a":"x","b":"y"}`: false, "starting up": false, "a=x,y b=z": false,
	} {
		if got := MayBeHeader(text); got != want {
			t.Errorf("%q: got %v", text, got)
		}
	}
}
