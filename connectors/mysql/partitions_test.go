package mysql

import (
	"fmt"
	"testing"
)

func TestParseRanges(t *testing.T) {
	for _, c := range [][3]string{
		{"`k`", "-5", "&{k [{a  -5} {z -5 }]}"},
		{"`k`", "'2026-03-01'", "&{k [{a  2026-03-01} {z 2026-03-01 }]}"},
		{"to_days(`k`)", "740041", "&{k [{a  2026-03-01} {z 2026-03-01 }]}"},
		{"year(`k`)", "2026", "&{k [{a  2026-01-01} {z 2026-01-01 }]}"},
		{"unix_timestamp(`k`)", "86401", "&{k [{a  1970-01-02 00:00:01} {z 1970-01-02 00:00:01 }]}"},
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
