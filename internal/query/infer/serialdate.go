package infer

import (
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/operators/columnar"
)

// A spreadsheet counts days from the end of 1899. These are 1970-01-01, and the years 1982 to 2064.
const (
	serialEpoch = 25569
	firstSerial = 30000
	lastSerial  = 60000
)

// momentWords name a time less clearly than timeWords do.
var momentWords = []string{"pickup", "dropoff", "start", "started", "begin", "end", "ended", "arrival", "departure", "opened", "closed", "due", "shipped", "ordered", "dt", "datum", "zeit", "fecha"}

// findSerialDates notes the columns of numbers that may be a spreadsheet's dates. Amounts can look the same, so it
// leaves them as they are.
func (s *Source) findSerialDates() {
	for _, c := range s.Columns {
		low, high, ok := serialRange(c)
		// Without a name that suggests it, it takes times of day within about a year.
		unnamed := c.Type.Kind == columnar.Float64 && high-low < 400 && !c.Named(moneyWords...)
		if !ok || c.Named("id") || !c.Named(timeWords...) && !c.Named(momentWords...) && !unnamed {
			continue
		}
		c.SerialDate = true
		s.note(Finding{Kind: PossibleTime, Column: c.Name(), remedy: asTime},
			`%s may hold a spreadsheet's dates, from %s on, and is read as a number; as a time in UTC it is from_unix(int(round((%s - %d) * 86400)), "s")`,
			c.Name(), time.Unix(int64((low-serialEpoch)*86400), 0).UTC().Format(time.DateOnly), c.Ref(), serialEpoch)
	}
}

// serialRange returns the bounds of a column whose values are all in the range of such dates.
func serialRange(c *Column) (low, high float64, ok bool) {
	if k := c.Type.Kind; k != columnar.Int64 && k != columnar.Float64 && k != columnar.Decimal {
		return 0, 0, false
	}
	low, high = math.Inf(1), math.Inf(-1)
	for _, v := range c.Values {
		if n, err := strconv.ParseFloat(strings.Replace(strings.TrimSpace(v), ",", ".", 1), 64); err == nil { // else it stands for null
			low, high = min(low, n), max(high, n)
		}
	}
	return low, high, firstSerial <= low && low <= high && high < lastSerial
}
