package table

import "testing"

func TestWidth(t *testing.T) {
	for s, want := range map[string]int{"": 0, "abc": 3, "日本": 4, "жан": 3, "e\u0301": 1, "한국": 4, "😀": 2, "🚀": 2, "é": 1, "Ａｶ": 3} {
		if got := Width(s); got != want {
			t.Errorf("%q takes %d columns, want %d", s, got, want)
		}
	}
}

func TestColumnsOnlyGrow(t *testing.T) {
	l := New([]bool{false, true, false})
	const want = "city     n  note\n東京都  12\n"
	if got := l.Text([][]string{{"city", "n", "note"}, {"東京都", "12", ""}}); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if first := l.Fit([]string{"Ulm", "1", "a"}); first != 3 {
		t.Errorf("a narrow row widens column %d", first)
	}
	row := []string{"Ulm", "123", "a longer note"}
	if first := l.Fit(row); first != 1 || l.Line(row) != "Ulm     123  a longer note" {
		t.Errorf("column %d is the first to grow, and the line is %q", first, l.Line(row))
	}
}
