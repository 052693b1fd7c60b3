package dsl

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/internal/text/duration"
)

// parseDuration parses a non-negative duration: 200ms, 1m30s, 2d12h, 5 min.
func parseDuration(text string) (time.Duration, error) {
	d, err := duration.Parse(text)
	return d, durationError(text, err, "a duration", "200ms, 5s, 1m30s, 2d")
}

// parsePeriod parses a duration that may use calendar units: 1d, 1w, 1mo, 1y, 90m.
func parsePeriod(text string) (count int64, unit string, err error) {
	p, err := calendar.ParsePeriod(text)
	return p.Count, string(p.Unit), durationError(text, err, "a length of time", "10s, 1h30m, 1d, 1w, 1mo, 1y")
}

func durationError(text string, err error, what, examples string) error {
	switch {
	case strings.HasPrefix(text, "-"):
		return fmt.Errorf("%q is negative", text)
	case errors.Is(err, duration.ErrRange):
		return fmt.Errorf("%q is too long a duration", text)
	case errors.Is(err, calendar.ErrFine):
		return fmt.Errorf("%q is %w", text, err)
	case err != nil:
		return fmt.Errorf("%q is not %s; a number with a unit is expected: %s", text, what, examples)
	}
	return nil
}

// parseInt reads a decimal integer.
func parseInt(text string) (int64, error) {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%q is not a whole number", text)
	}
	return n, nil
}

// parseFloat reads a finite decimal number.
func parseFloat(text string) (float64, error) {
	n, err := strconv.ParseFloat(text, 64)
	if err != nil || math.IsInf(n, 0) || math.IsNaN(n) {
		return 0, fmt.Errorf("%q is not a number", text)
	}
	return n, nil
}

// parseBool accepts only YAML 1.2's spellings of true and false; parsers disagree on yes and on.
func parseBool(text string) (bool, error) {
	switch text {
	case "true", "True", "TRUE":
		return true, nil
	case "false", "False", "FALSE":
		return false, nil
	}
	return false, fmt.Errorf("%q is neither true nor false", text)
}
