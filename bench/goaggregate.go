package main

import (
	"context"
	"strings"

	"github.com/millrace/millrace"
)

func init() {
	scenarios = append(scenarios, scenario{"go_aggregate", goAggregate})
	millrace.Aggregate("go_sum", millrace.Agg[int64, int64, int64]{
		Add:    func(sum *int64, v int64) { *sum += v },
		Merge:  func(sum *int64, other int64) { *sum += other },
		Result: func(sum int64) int64 { return sum },
	})
}

// goAggregate compares a sum that is written in Go with the built-in one. Their outputs must be equal.
func goAggregate(ctx context.Context, b *fixture) error {
	builtin, same := windows("auction", 10, 1), &outputChecker{b: b}
	own := comparison{yaml: strings.Replace(builtin.yaml, "sum(price)", "go_sum(price)", 1)}
	return b.compareOnBids(ctx, contender{"in Go", own, same}, contender{"built-in", builtin, same})
}
