package main

import (
	"context"
	"strings"

	"github.com/millrace/millrace"
)

func init() {
	scenarios = append(scenarios, scenario{"go_func", goFunc})
	millrace.Func("euros", func(price int64) float64 { return float64(price) * 0.908 })
}

// goFunc compares a function that is written in Go, and called for every row, with the same arithmetic
// in an expression. Their outputs must be equal.
func goFunc(ctx context.Context, b *fixture) error {
	same := &outputChecker{b: b}
	own := comparison{yaml: strings.ReplaceAll(filterMapYAML, "price * 0.908", "euros(price)")}
	return b.compareOnBids(ctx, contender{"in Go", own, same}, contender{"built-in", comparison{yaml: filterMapYAML}, same})
}
