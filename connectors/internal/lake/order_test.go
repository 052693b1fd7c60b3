package lake

import (
	"slices"
	"testing"
)

// The folders hour=0 to hour=23 were read with hour=10 before hour=2, which made a third of the rows late.
func TestNumbersInNamesSortAsNumbers(t *testing.T) {
	for _, want := range [][]string{
		{"hour=0/z", "hour=2/z", "hour=10/a", "hour=23/a"},
		{"2025/12/31", "2026/1/2", "2026/1/10", "2026/10/1"},
		{"a", "a.x", "a/b", "a07", "a7", "a8", "a10", "ab"},
		{"part-99999999.avro", "part-100000000.avro"},
		{"20260101T9", "20260101T10", "20260102T9"},
		{"01934567000070008000000000000000-0-000000000009", "01934567000070008000000000000000-0-000000000010", "01939f00000070008000000000000000-0-0", "0193a000000070008000000000000000-0-0"},
		{"0193a2f1-79ff-7000-8000-000000000000", "0193a2f1-7b3c-7000-8000-000000000000", "0193a2f1-a19f-7000-8000-000000000000", "0193a2f1-a2f1-7000-8000-000000000000"},
		{"01J19ZZZZZZZZZZZZZZZZZZZZZ", "01J2AZZZZZZZZZZZZZZZZZZZZZ"},
	} {
		got := slices.Clone(want)
		slices.Reverse(got)
		if SortByName(got, func(name string) string { return name }); !slices.Equal(got, want) {
			t.Errorf("sorted as %q, want %q", got, want)
		}
	}
}
