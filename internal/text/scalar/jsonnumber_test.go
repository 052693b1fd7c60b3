package scalar

import (
	"math"
	"math/rand"
	"strconv"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

func TestFloatEqualsParseFloat(t *testing.T) {
	r := rand.New(rand.NewSource(int64(testseed.Get(t))))
	digits := func(n int) (s string) {
		for range n {
			s += strconv.Itoa(r.Intn(10) * min(r.Intn(4), 1))
		}
		return s
	}
	for range testseed.Size(50_000, 1_000_000) {
		whole := []string{"0", "9", "1" + digits(r.Intn(20))}[r.Intn(3)]
		text := []string{"", "-"}[r.Intn(2)] + whole + "." + digits(1+r.Intn(22)) + []string{"", "", "e-3", "E2"}[r.Intn(4)]
		n, end := Scan([]byte(text+", 12345678901234567"[:r.Intn(20)]), 0)
		got, err := n.Float([]byte(text))
		if want, _ := strconv.ParseFloat(text, 64); err != nil || end != len(text) || math.Float64bits(got) != math.Float64bits(want) {
			t.Fatalf("%s is %v up to %d, %v; want %v", text, got, end, err, want)
		}
	}
}
