package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"
)

// roundingError is the relative error of floats that were added up in another order.
const roundingError = 1e-9

// sameRows compares two texts of JSON Lines, and returns an error with the first difference. Rows that have a column k
// can come in any order. Numbers may differ by the share within, and times in their spelling.
func sameRows(ours, theirs []byte, within float64) error {
	got, gotErr := parseRows(ours)
	want, wantErr := parseRows(theirs)
	switch {
	case gotErr != nil || wantErr != nil:
		return errors.Join(gotErr, wantErr)
	case len(got) != len(want) || len(got) == 0:
		return fmt.Errorf("ours has %d rows, and the peer's %d", len(got), len(want))
	}
	for i := range got {
		if !same(got[i], want[i], max(within, roundingError)) {
			return fmt.Errorf("row %d is %.200s, but the peer has %.200s", i+1, fmt.Sprint(got[i]), fmt.Sprint(want[i]))
		}
	}
	return nil
}

func parseRows(lines []byte) (rows []map[string]any, err error) {
	for line := range bytes.Lines(lines) {
		var row map[string]any
		if err := json.Unmarshal(line, &row); err != nil {
			return nil, fmt.Errorf("%.200q: %w", line, err)
		}
		rows = append(rows, row)
	}
	slices.SortStableFunc(rows, func(a, b map[string]any) int { return cmp.Compare(fmt.Sprint(a["k"]), fmt.Sprint(b["k"])) })
	return rows, nil
}

func same(a, b any, within float64) bool {
	alike := func(a, b any) bool { return same(a, b, within) }
	switch a := a.(type) {
	case map[string]any:
		b, ok := b.(map[string]any)
		return ok && maps.EqualFunc(a, b, alike)
	case []any:
		b, ok := b.([]any)
		return ok && slices.EqualFunc(a, b, alike)
	case float64:
		b, ok := b.(float64)
		return ok && math.Abs(a-b) <= within*max(math.Abs(a), math.Abs(b))+1e-12
	case string:
		b, ok := b.(string)
		return ok && (a == b || !instant(a).IsZero() && instant(a).Equal(instant(b)))
	}
	return a == b
}

// instant reads a time in UTC as either system writes it, and returns the zero time for any other text.
func instant(text string) time.Time {
	text = strings.TrimSuffix(strings.TrimSuffix(text, "Z"), "+00")
	t, _ := time.Parse(time.DateTime, strings.Replace(text, "T", " ", 1))
	return t
}
