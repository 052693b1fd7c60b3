package misdated

import (
	"slices"
	"testing"
)

func TestJudge(t *testing.T) {
	stay := func(n int) []int64 { return slices.Repeat([]int64{100}, n) }
	drop := func(n int) []int64 { return slices.Repeat([]int64{99}, n) }
	for name, c := range map[string]struct {
		following []int64
		want      bool
	}{
		"the last row":                      {nil, false},
		"a pause":                           {stay(2000), false},
		"a pause with stragglers":           {slices.Concat(drop(1), stay(300), drop(5), stay(700)), false},
		"a drop beyond the rows that count": {slices.Concat(stay(Following), drop(5000)), false},
		"one wrong row":                     {drop(1), true},
		"many wrong rows":                   {slices.Concat(stay(800), drop(200)), true},
		"sparse rows that soon catch up":    {slices.Concat(drop(2), stay(998)), true},
		"one device in four is slow":        {slices.Repeat([]int64{100, 100, 100, 99}, 250), false},
		"one device in two is fast":         {slices.Repeat([]int64{99, 100}, 500), true},
		"a block of old rows":               {slices.Concat(stay(500), drop(149), stay(400)), false},
	} {
		if _, got := Judge(100, c.following); got != c.want {
			t.Errorf("%s: misdated is %t", name, got)
		}
	}
}
