package dsl

import (
	"math"
	"time"

	"github.com/millrace/millrace/operators/spec"
)

var thresholdFields = []spec.Field{
	{Name: "above", Type: spec.Float, Doc: "Greater values are marked."},
	{Name: "below", Type: spec.Float, Doc: "Smaller values are marked."},
}

// readNumber reads the keys that only a number has. It needs the columns of the answer.
func (c *chartDraft) readNumber() (err *spec.Error) {
	for _, key := range []string{"compare", "warn", "critical"} {
		if c.Get(key).Set && c.Show != showNumber {
			return c.errorf(key, "remove it, or write show: number", "only a number has %s", key)
		}
	}
	if c.Warn, err = c.threshold("warn"); err != nil {
		return err
	}
	if c.Critical, err = c.threshold("critical"); err != nil {
		return err
	}
	for _, f := range thresholdFields {
		warn, warns := c.Warn[f.Name]
		critical, escalates := c.Critical[f.Name]
		if warns && escalates && (f.Name == "above" && warn >= critical || f.Name == "below" && warn <= critical) {
			return c.errorf("warn", "give warn the bound that is passed first", "it never warns, since every value %s %v is critical", f.Name, warn)
		}
	}
	c.Compare = c.Get("compare").Bool
	return c.checkCompare()
}

// threshold returns the bounds under a key, or nil if it is not set.
func (c *chartDraft) threshold(key string) (map[string]float64, *spec.Error) {
	if !c.Get(key).Set {
		return nil, nil
	}
	bounds := map[string]float64{}
	for name, v := range c.Get(key).Sub.Values {
		if math.IsInf(v.Float, 0) || math.IsNaN(v.Float) {
			return nil, c.errorf(key, "write a finite number", "no value is %s %s", name, v.Text)
		}
		if v.Set {
			bounds[name] = v.Float
		}
	}
	switch {
	case len(bounds) == 0:
		return nil, c.errorf(key, "write "+key+": {above: 100}, or {below: 100}", "%s has no bound", key)
	case len(bounds) == 2 && bounds["above"] < bounds["below"]:
		return nil, c.errorf(key, "swap them; values between the two are not marked", "every value is above %v or below %v", bounds["above"], bounds["below"])
	}
	return bounds, nil
}

// checkCompare refuses to compare a number that covers no period. That is its window if it has one, and else its range.
func (c *chartDraft) checkCompare() *spec.Error {
	switch {
	case !c.Compare:
	case c.time() == "":
		return c.errorf("compare", "chart an aggregate with a window", "%s has no time column, so it has no period before", c.Sink)
	case c.Get("order").Set:
		return c.errorf("compare", "remove order, and choose the value with compute, as in max(x)", "a row that order chooses has no period before")
	case c.time() == windowEnd && c.rows.Time == windowEnd:
		return c.errorf("compare", "chart an aggregate with a tumbling window", "the windows of %s can differ in length", c.Sink)
	case c.X != "" && c.Step == "":
		return c.errorf("compare", "add compute, and last or window", "the newest row of %s covers no fixed period", c.Sink)
	case c.X == "" && c.LastSeconds == 0:
		return c.errorf("compare", "add a range, as in last: 24h", "the number covers all time, so it has no period before")
	}
	return nil
}

// comparedSpan returns how far back a comparison reads: two periods of whole windows, behind an unfinished window.
func (c *chartDraft) comparedSpan() time.Duration {
	switch {
	case !c.Compare:
		return 0
	case c.X != "":
		return 3 * longestWindow(c.Step)
	}
	return 2 * (c.Get("last").Duration + longestWindow(c.rows.Step))
}
