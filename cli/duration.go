package cli

import (
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/millrace/millrace/internal/duration"
)

// durationVar defines a duration flag that accepts pipeline syntax, such as 7d.
func durationVar(flags *pflag.FlagSet, to *time.Duration, name string, value time.Duration, usage string) {
	*to = value
	flags.Var((*durationValue)(to), name, usage)
}

type durationValue time.Duration

// Set implements pflag.Value.
func (v *durationValue) Set(text string) error {
	rest, negative := strings.CutPrefix(text, "-")
	d, err := duration.Parse(rest)
	if negative {
		d = -d
	}
	*v = durationValue(d)
	return err
}

// String implements pflag.Value. Help leaves out a default of 0.
func (v *durationValue) String() string {
	if *v == 0 {
		return "0"
	}
	return time.Duration(*v).String()
}

// Type implements pflag.Value.
func (v *durationValue) Type() string { return "duration" }

// timeAgo parses a relative time such as -1h30m.
func timeAgo(text string, now time.Time) (time.Time, bool) {
	ago, ok := strings.CutPrefix(text, "-")
	d, err := duration.Parse(ago)
	return now.Add(-d), ok && err == nil
}
