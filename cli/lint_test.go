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
