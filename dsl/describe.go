package dsl

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/operators/spec"
)

// String describes the policy: "route", "drop up to 1% of rows".
func (p Policy) String() string {
	if p.MaxRate == 0 {
		return p.Action.String()
	}
	return fmt.Sprintf("%s up to %g%% of rows", p.Action, p.MaxRate*100)
}

// describe summarizes the settings, or returns "" for nil.
func (et *EventTime) describe() string {
	if et == nil {
		return ""
	}
	parts := []string{cmp.Or(et.Field, et.Expr.Show()), "out of order by " + spec.DurationText(et.OutOfOrder)}
	if et.Idle == 0 {
		parts = append(parts, "never idle")
	} else {
		parts = append(parts, "idle after "+spec.DurationText(et.Idle))
	}
	if et.MaxAhead > 0 {
		parts = append(parts, "at most "+spec.DurationText(et.MaxAhead)+" ahead")
	}
	return strings.Join(parts, ", ")
}

// orWord formats d, or returns word if d is zero.
func orWord(d time.Duration, word string) string {
	if d == 0 {
		return word
	}
	return spec.DurationText(d)
}

// bytesText formats n in the largest unit that divides it.
func bytesText(n int64) string {
	for _, u := range []struct {
		size int64
		name string
	}{{1 << 30, "GiB"}, {1 << 20, "MiB"}, {1 << 10, "KiB"}} {
		if n >= u.size && n%u.size == 0 {
			return fmt.Sprintf("%d %s", n/u.size, u.name)
		}
	}
	return fmt.Sprintf("%d B", n)
}
