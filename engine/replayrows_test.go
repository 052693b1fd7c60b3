package engine

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// Rows that a database had rejected were gone for good, since their letters name no source record.
func TestRejectedRowsAreAppendedAgain(t *testing.T) {
	inLetterSite(t, `topic: in, schema: {n: int64, d: decimal(2), at: timestamp(ms), b: bytes, j: json, o: {x: float64|null}, l: [string]}`,
		`sinks: {o: {from: s, remote: {}}, keyed: {from: s, key: n, remote: {target: k}}, dead: {from: errors, topic: dead}}`, func(t *testing.T, s *letterSite) {
			target := s.addRemote()
			const row = `{"n":13,"d":1.25,"at":1700000000001,"b":"AFz/","j":{"a":[1]},"o":{"x":0.1},"l":["\""]}`
			s.fail(4, row, row)
			if r := s.replay(ErrorFilter{}, 2, 0, 0, 0); len(r.Unreplayable) != 1 || !strings.Contains(fmt.Sprint(r.Unreplayable), "has a key") {
				t.Errorf("not replayable: %v", r.Unreplayable)
			}
			s.awaitLetters(6)
			s.replay(ErrorFilter{}, 2, 0, 0, 0) // only the new letters
			s.awaitLetters(8)
			s.halt()
			if sent := slices.Concat(slices.Collect(maps.Values(target.deliveries))...); len(sent) != 8 || len(slices.Compact(slices.Clone(sent))) != 1 {
				t.Errorf("want the same row 8 times, got %q", sent)
			}
		})
}
