package ask_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/query/ask"
)

// count(*) was 3 for four products, because one was called Colgate Total.
func TestOnlyPlainTotalsAreLeftOut(t *testing.T) {
	for _, c := range []struct {
		label, rows  string // the rows follow two with that label, whose sums are 3 and 30
		plain, loose int    // how many of them count by default, and with totals=true
	}{
		{"a", "Total,3,30", 0, 0},
		{"a", "GRAND TOTAL,,30", 0, 0},
		{"a", "Subtotal,3,30\nb,4,5\nSubtotal,4,5\nTotal,7,35", 1, 1},
		{"a", "Colgate Total,3,30", 1, 0},
		{"a", "Colgate Total,3,30\nTotal,6,60", 1, 1},
		{"a", "Subtotal gastrectomy,3,190", 1, 0},
		{"a", "Sum,3,30", 1, 0},
		{"a", "Total,3,31", 1, 0},
		{"a", "Total,3,0", 1, 0},
		{"a", "Total,4,31", 1, 1},
		{"2026-01-31", "Total,3,30", 0, 0},
		{"2026-01-31", "Total,4,31", 1, 0},
		{"2026-01-31", "May Total,3,30", 1, 0},
	} {
		for _, before := range []int{0, 1500} { // in the sample, or beyond it
			path := writeFile(t, "a.csv", "k,m,n\n"+strings.Repeat(c.label+",0,0\n", before)+c.label+",1,10\n"+c.label+",2,20\n"+c.rows)
			for option, counted := range map[string]int{"": c.plain, "totals=true": c.loose, "totals=false": strings.Count(c.rows, "\n") + 1} {
				got, _ := askFiles(t, ask.Query{SQL: "SELECT count(*) FROM '0'", InputOptions: strings.Fields(option)}, path)
				if want := fmt.Sprint("count;", before+2+counted); got != want {
					t.Errorf("%q after %s with %q: %s, want %s", c.rows, c.label, option, got, want)
				}
			}
		}
	}
}
