package file

import (
	"bytes"
	"compress/gzip"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// The search for a CSV header kept all the text that it had seen, so a small compressed file ran a worker out of memory.
func TestTheSearchForAHeaderEnds(t *testing.T) {
	testseed.Slow(t)
	for _, c := range []struct {
		fill      byte
		mebibytes int
		want      string
	}{{'a', 4096, "no complete line of column names"}, {'\n', 4096, "no complete line of column names"}, {',', 5, "too many for the names"}} {
		var member bytes.Buffer
		w := gzip.NewWriter(&member)
		_, _ = w.Write(bytes.Repeat([]byte{c.fill}, 1<<20))
		_ = w.Close()
		dir := t.TempDir()
		put(t, dir, "a.gz", strings.Repeat(member.String(), c.mebibytes))
		if _, err := containerRun(t, dir, "file: a.gz, format: csv, schema: {n: int64}").Read(nil); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("a file of %q: %v, want %q", c.fill, err, c.want)
		}
	}
}
