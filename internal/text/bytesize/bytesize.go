// Package bytesize reads sizes as a pipeline file writes them, and prints sizes for people.
package bytesize

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
)

var (
	sizeForm  = regexp.MustCompile(`^(\d+(?:\.\d+)?)\s*([A-Za-z]*)$`)
	sizeUnits = map[string]int64{"": 1, "b": 1, "kb": 1e3, "mb": 1e6, "gb": 1e9, "tb": 1e12, "kib": 1 << 10, "mib": 1 << 20, "gib": 1 << 30, "tib": 1 << 40}
)

// Parse reads a number of bytes with an optional unit: 512, 10kB, 64MiB.
func Parse(text string) (int64, error) {
	m := sizeForm.FindStringSubmatch(text)
	if m == nil {
		return 0, fmt.Errorf("%q is not a size; a number with a unit is expected: 512, 10kB, 64MiB, 1GiB", text)
	}
	unit, ok := sizeUnits[strings.ToLower(m[2])]
	if !ok {
		return 0, fmt.Errorf("%q is not a unit of size; use B, kB, MB, GB, TB, KiB, MiB, GiB or TiB", m[2])
	}
	n, err := strconv.ParseFloat(m[1], 64)
	if err != nil || n*float64(unit) >= math.MaxInt64 {
		return 0, fmt.Errorf("%q is too large", text)
	}
	if whole, err := strconv.ParseInt(m[1], 10, 64); err == nil { // avoid float rounding
		return whole * unit, nil
	}
	return int64(n * float64(unit)), nil
}

// Format rounds a size for people: 512 B, 1.2 GiB, 64 MiB. A size that a user is to set must be printed exactly instead.
func Format(n int64) string {
	return strings.Replace(humanize.IBytes(uint64(max(n, 0))), ".0 ", " ", 1)
}
