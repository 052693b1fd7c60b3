package apitest_test

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// The guide's Go compiles and runs, because it comes from the examples.
func TestGuideQuotesTheExamples(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile(name)
		must(err)
		return string(text)
	}
	words := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	examples := words(read("../../example_test.go"))
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(read("../../docs/guide/go.md"), -1)
	if len(blocks) < 7 {
		t.Errorf("the guide has %d samples", len(blocks))
	}
	for _, block := range blocks {
		if !strings.Contains(examples, words(block[1])) {
			t.Errorf("no example has\n%s", block[1])
		}
	}
}
