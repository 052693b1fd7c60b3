package cli

import (
	"strings"
	"testing"
)

func TestLintFolders(t *testing.T) {
	inFolder(t, map[string]string{
		"a/b/wrong.yml":           "\ufeff" + wrongPipeline,
		"a/unnamed.yaml":          strings.NewReplacer("pipeline: wrong\n", "", "m > 1", "n > 1").Replace(wrongPipeline),
		"other/benthos.yaml":      "pipeline:\n  processors: []\n",
		"other/vector.yaml":       "sources: {}\nsinks: {out: {inputs: [a]}}\n",
		"node_modules/wrong.yaml": wrongPipeline,
	})
	for output, want := range map[string]string{
		"text":   "wrong.yml:10:13:",
		"json":   `"line": 10`,
		"github": "::error file=a/b/wrong.yml,line=10,col=13,",
		"sarif":  `"uri": "a/b/wrong.yml"`,
	} {
		millrace(t, "", "lint", ".", "-o", output).want(t, 2, want, "unnamed.yaml", "2 errors")
	}
	millrace(t, "", "lint", "other").want(t, 2, "no pipeline file in the folder other")
}

// A writer renamed a column, both files passed, and the reader's sums turned null.
func TestLintComparesReadersWithWriters(t *testing.T) {
	inFolder(t, map[string]string{
		"a.yaml":      "pipeline: a\nsources:\n  rides: {topic: rides, schema: {tip: int64|null}}\nsinks:\n  out: {from: rides, topic: tips}\n",
		"b.yaml":      "pipeline: b\nsources:\n  raw: {topic: raw, schema: {tip_cents: int64}}\nsinks:\n  out: {from: raw, topic: rides}\n",
		"broken.yaml": wrongPipeline,
	})
	const warning = "declares the column tip, but sink out of pipeline b (b.yaml:5:3) does not write it"
	millrace(t, "", "lint", "a.yaml").want(t, exitOK, "0 warnings")
	millrace(t, "", "lint", "b.yaml", "a.yaml").want(t, exitOK, "a.yaml:3:3", warning, "pipeline a is valid, 1 warning", "pipeline b is valid, 0 warnings")
	millrace(t, "", "lint", ".", "-o", "json").want(t, exitUsage, warning, `"topic-mismatch"`)
}
