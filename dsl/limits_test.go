package dsl_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// Each of these files has under 1 MiB. One overflowed the stack, and the others took minutes.
func TestCostlyFilesAreRefused(t *testing.T) {
	testseed.Slow(t)
	var parts strings.Builder
	for i := range 40_000 {
		fmt.Fprintf(&parts, ",k%d", i)
	}
	long := "a: &a " + strings.Repeat("x ", 200_000)
	for name, c := range map[string]struct{ text, want string }{
		"aliases of a long value": {long + "\nb: [" + strings.Repeat("*a,", 40_000) + "]", "[too-large]"},
		"aliases of a long key":   {long + "\nb: [" + strings.Repeat("{*a : 1},", 20_000) + "]", "[too-large]"},
		"a long value of $with":   {"a: {$use: '#b', $with: {V: " + strings.Repeat("x", 200_000) + "}}\nb: " + strings.Repeat("é${V}", 130_000), "[too-large]"},
		"many unset variables":    {"a: " + strings.Repeat("é${V}", 170_000), "[environment]"},
		"a value cut at commas":   {"a: {b: max(x" + parts.String() + "}", "[yaml-flow]"},
		"a deep type": {`{pipeline: p, sinks: {o: {from: a, topic: o}}, sources: {a: {topic: a, schema: {c: "` +
			strings.Repeat("[", 400_000) + "bool" + strings.Repeat("]", 400_000) + `"}}}}`, "[unknown-type]"},
	} {
		if _, err := dsl.Parse("p.yaml", []byte(c.text), catalog); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %.300v", name, err)
		}
	}
}
