package lake

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/text/glob"
)

func TestPatterns(t *testing.T) {
	for _, test := range []struct{ pattern, matches, others string }{
		{"", "a a/b", "_SUCCESS a/ .a"},
		{"t", "t t/a t/a/b", "t2 t2/a t/_tmp/a t/.a.crc"},
		{"t/", "t/a t/_p=1/a", "t t/"},
		{"t/*.parquet", "t/a.parquet t/(+).parquet t/\xff.parquet", "t/a/b.parquet t/_a.parquet t/aXparquet"},
		{"t/**.parquet", "t/a.parquet t/a/b/c.parquet", "t/a.parquet.tmp t/_temporary/a.parquet"},
		{"t/**/a?", "t/a1 t/x/y/aé", "t/xa1 t/a/"},
		{"t/day=*/", "t/day=1/a t/day=1/h=2/a", "t/a t/day=1"},
		{"t/[a-c][!x][[]", "t/ay[", "t/ax[ t/dy[ t/a/["},
		{"_t/_*", "_t/_a", "_t/a"},
	} {
		p, err := glob.Parse(test.pattern)
		if err != nil {
			t.Fatal(err)
		}
		for keys, want := range map[string]bool{test.matches: true, test.others: false} {
			for key := range strings.FieldsSeq(keys) {
				if selects(p, key) != want {
					t.Errorf("%q matches %q: want %t", test.pattern, key, want)
				}
			}
		}
	}
	for _, invalid := range []string{"a[", "a[]", "a[z-a]"} {
		if _, err := glob.Parse(invalid); err == nil {
			t.Errorf("%q is accepted", invalid)
		}
	}
}
