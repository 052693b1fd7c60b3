package mysql

import (
	"fmt"
	"slices"
	"testing"
)

func TestParseRanges(t *testing.T) {
	for _, c := range [][3]string{
		{"`k`", "-5", "&{k [{a  -5} {z -5 }] true}"},
		{"`k`", "'2026-03-01'", "&{k [{a  2026-03-01} {z 2026-03-01 }] true}"},
		{"to_days(`k`)", "740041", "&{k [{a  2026-03-01} {z 2026-03-01 }] true}"},
		{"year(`k`)", "2026", "&{k [{a  2026-01-01} {z 2026-01-01 }] true}"},
		{"unix_timestamp(`k`)", "86401", "&{k [{a  1970-01-02 00:00:01} {z 1970-01-02 00:00:01 }] true}"},
		{"month(`k`)", "3", "<nil>"},
		{"(`k` DIV 2)", "3", "<nil>"},
		{"-`k`", "3", "<nil>"},
		{"`a`,`b`", "1,2", "<nil>"},
	} {
		if got := fmt.Sprint(parseRanges([][]string{{"a", c[0], c[1]}, {"z", c[0], "MAXVALUE"}})); got != c[2] {
			t.Errorf("%s < %s: got %s, want %s", c[0], c[1], got, c[2])
		}
	}
}

// To drop the oldest month stopped the source, if a partition for invalid dates came before it.
func TestADateBeforeTheYearOneIsNoLowerLimit(t *testing.T) {
	for _, c := range [][3]string{
		{"to_days(`k`)", "0", ""},
		{"to_days(`k`)", "-5", ""},
		{"year(`k`)", "0", ""},
		{"`k`", "'0000-00-00'", ""},
		{"to_days(`k`)", "366", "0001-01-01"},
		{"`k`", "-5000", "-5000"},
	} {
		r := parseRanges([][]string{{"invalid", c[0], c[1]}, {"oldest", c[0], "MAXVALUE"}})
		if got := r.Known[1].lowerLimit(); got != c[2] {
			t.Errorf("after %s < %s the lower limit is %q, want %q", c[0], c[1], got, c[2])
		}
	}
}

func TestOnlyCompleteRangesKnowThatAPartitionIsGone(t *testing.T) {
	r := parseRanges([][]string{{"a", "`k`", "1"}, {"b", "`k`", "2"}, {"c", "`k`", "3"}})
	names := []string{"a", "B"}
	if got := r.without(names[:1], true).existing(names); !slices.Equal(got, names[1:]) {
		t.Errorf("after a drop, %v exist", got)
	}
	if got := r.without(names[:1], false).existing(names); !slices.Equal(got, names) {
		t.Errorf("after a reorganization, only %v may exist", got)
	}
}
