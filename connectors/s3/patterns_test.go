package s3

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/file"
	"github.com/millrace/millrace/internal/testkit/sourcetest"
)

// L/**/*.csv read one file of four without a note, and [!c] looked only in c, while both worked for Parquet.
func TestPatternsMatchTheSameEverywhere(t *testing.T) {
	for _, format := range []string{"csv", "parquet"} {
		m, dir := newMock(t), t.TempDir()
		for n, key := range []string{"L/x.f", "L/a/x.f", "L/a/b/y.f", "L/c/d/x.f", "L/c/é.f", "L/a/x.g", "L2/[x].f", "H/day=7/x.f", "H/day=8/h=1/x.f"} {
			content, path := fmt.Appendf(nil, "n\n%d\n", n), filepath.Join(dir, key)
			if format == "parquet" {
				content = parquetOf(t, n)
			}
			m.put(key, content)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, content, 0o644)); err != nil {
				t.Fatal(err)
			}
		}
		for _, test := range []struct{ pattern, column, want string }{
			{"L/x.f", "n", "0"},
			{"L/*", "n", "0"},
			{"L*/*.f", "n", "0 6"},
			{"L/*/?.f", "n", "1 4"},
			{"L/**/*.f", "n", "0 1 2 3 4"},
			{"L/**.f", "n", "0 1 2 3 4"},
			{"**/x.f", "n", "0 1 3 7 8"},
			{"L/**/b/**", "n", "2"},
			{"L/a**.f", "n", "1 2"},
			{"L/*/", "n", "1 2 3 4 5"},
			{"L/[!c]/*.f", "n", "1"},
			{"L/[^c]/*.f", "n", "1"},
			{"L/[b-d]/*.f", "n", "4"},
			{"L2/[[]x].f", "n", "6"},
			{"H/**.f", "day", "7 8"},
			{"H/day=7/*", "day", "7"},
		} {
			keys := fmt.Sprintf(", format: %s, schema: {%s: int64}", format, test.column)
			local := &sourcetest.Run{T: t, Spec: file.SourceSpec, Keys: fmt.Sprintf("file: %q", test.pattern) + keys, Env: connectors.Env{Dir: dir}}
			for _, r := range []*sourcetest.Run{local, newRun(t, m.verb(test.pattern, "")+keys)} {
				got, err := r.Read(func([]string) bool { return false })
				slices.Sort(got)
				if err != nil || strings.Join(got, " ") != test.want {
					t.Errorf("%s reads %q and %v, want %s", r.Keys, got, err, test.want)
				}
			}
		}
	}
}
