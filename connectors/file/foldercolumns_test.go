package file

import (
	"slices"
	"strings"
	"testing"
)

// A query found a folder such as day=1 above text, but a pipeline that declared the column failed.
func TestFoldersGiveColumnsToText(t *testing.T) {
	const both, nullable = ", schema: {day: int64, n: int64}", ", schema: {day: int64|null, n: int64}"
	for _, test := range []struct{ name, keys, text, want string }{
		{"CSV", "csv" + both, "n\n5\n6\n", "1 5;1 6"},
		{"below a title", "csv" + both, "Report\n\nn,m\n5,6\n", "1 5"},
		{"a table", "csv, table: {key: [day]}" + both, "n\n5\n", "1 5;complete"},
		{"no other column", "csv, schema: {day: int64}", "n\n5\n", "1"},
		{"own column", "csv" + both, "n,Day\n5,2\n", "2 5"},
		{"own column without values", "csv" + nullable, "n,day\n5,\n", "(null) 5"},
		{"missing columns", "{csv: {missing_columns: true}}" + nullable, "n\n5\n", "1 5"},
		{"no header", "{csv: {header: false}}" + both, "5\n", "1 5"},
		{"no header, own column", "{csv: {header: false}}" + both, "2,5\n", "2 5"},
		{"no header, only the own column", "{csv: {header: false}}, schema: {day: int64}", "2\n", "2"},
		{"JSON", "json" + both, `[{"n":5}]`, "1 5"},
		{"late own value", "jsonl" + both, strings.Repeat("{\"n\":5}\n", 3*batchRows+1) + `{"n":6,"day":2}`, strings.Repeat("1 5;", 3*batchRows+1) + "2 6"},
		{"changes", "debezium, table: {key: [n]}" + nullable, `{"op":"c","after":{"n":5}}`, "1 5"},
		{"lines", "lines, schema: {day: string}", "a\n", "a"},
	} {
		t.Run(test.name, func(t *testing.T) {
			dir := t.TempDir()
			putSettled(t, dir, "day=1/a", []byte(test.text))
			containerRun(t, dir, `file: "**", format: `+test.keys).Expect(strings.Split(test.want, ";")...)
		})
	}
}

func TestFolderColumnsAfterRotationAndInReplays(t *testing.T) {
	dir := t.TempDir()
	putSettled(t, dir, "day=1/a.csv", []byte("n,day\n5,2\n"))
	r := containerRun(t, dir, `file: "*/a.csv", schema: {day: int64, n: int64}`)
	r.Expect("2 5")
	putSettled(t, dir, "day=1/a.csv.1", []byte("n,day\n5,2\n6,3\n"))
	putSettled(t, dir, "day=1/a.csv", []byte("n\n7\n"))
	r.Expect("3 6", "1 7")
	if got := r.Replay(); len(got) != 3 || !strings.HasSuffix(got[0], "2 5") || !strings.HasSuffix(got[2], "1 7") {
		t.Errorf("a replay reads %q", got)
	}
	if got := r.Redecode(2, "8"); !slices.Equal(got, []string{"1 8"}) {
		t.Errorf("a dead letter decodes as %q", got)
	}
}

func TestAFolderThatDoesNotFit(t *testing.T) {
	dir := t.TempDir()
	putSettled(t, dir, "day=x/own.csv", []byte("day\n2\n"))
	putSettled(t, dir, "day=x/own.json", []byte(`{"day":2}`))
	putSettled(t, dir, "day=x/other.csv", []byte("n\n2\n"))
	containerRun(t, dir, `file: "*/own.csv", schema: {day: int64}`).Expect("2")
	containerRun(t, dir, `file: "*/own.json", schema: {day: int64}`).Expect("2")
	_, err := containerRun(t, dir, `file: "*/other.csv", schema: {day: int64}`).Read(func([]string) bool { return false })
	if err == nil || !strings.Contains(err.Error(), "its folder's name does not fit") {
		t.Errorf("the error is %v", err)
	}
}
