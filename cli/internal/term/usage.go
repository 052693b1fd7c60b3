package term

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/millrace/millrace/internal/text/duration"
	"github.com/millrace/millrace/operators/spec"
)

type usageError struct{ error }

func (u usageError) Unwrap() error { return u.error }

// Usage marks err as invalid input, which results in exit status 2. It returns nil for nil.
func Usage(err error) error {
	if err == nil {
		return nil
	}
	return usageError{err}
}

// Usagef is fmt.Errorf for invalid input.
func Usagef(format string, args ...any) error { return Usage(fmt.Errorf(format, args...)) }

// IsUsage reports whether err is about invalid input, including an invalid pipeline.
func IsUsage(err error) bool {
	return errors.As(err, new(usageError)) || errors.As(err, new(spec.Errors))
}

// ExactArgs is cobra.ExactArgs with an error that names the missing argument.
func ExactArgs(names ...string) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if len(args) == len(names) {
			return nil
		}
		if len(args) < len(names) {
			return Usagef("%s needs %s (see %s --help)", c.CommandPath(), names[len(args)], c.CommandPath())
		}
		if len(names) == 0 {
			return Usagef("%s takes no argument, not %q", c.CommandPath(), args[0])
		}
		return Usagef("%s takes %s; unexpected %q", c.CommandPath(), Plural(len(names), "argument", "arguments"), args[len(names)])
	}
}

// NoArgs rejects all arguments.
func NoArgs(c *cobra.Command, args []string) error { return ExactArgs()(c, args) }

// SomeArgs requires at least one argument.
func SomeArgs(what string) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			return Usagef("%s needs %s (see %s --help)", c.CommandPath(), what, c.CommandPath())
		}
		return nil
	}
}

// Parent returns a command that only groups subcommands.
func Parent(use, short string, children ...*cobra.Command) *cobra.Command {
	var all []string
	for _, child := range children {
		all = append(all, child.Name())
	}
	names := strings.Join(all, ", ")
	c := &cobra.Command{
		Use:   use,
		Short: short,
		Args:  cobra.ArbitraryArgs,
		// Report an unknown subcommand rather than the flags that follow it.
		FParseErrWhitelist: cobra.FParseErrWhitelist{UnknownFlags: true},
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) > 0 {
				return Usagef("%s has no command %q: use one of %s%s", c.CommandPath(), args[0], names, didYouMean(c, args[0]))
			}
			return Usagef("%s needs one of %s", c.CommandPath(), names)
		},
	}
	c.AddCommand(children...)
	return c
}

// OneOf restricts a flag to the allowed values and offers them for completion.
func OneOf(c *cobra.Command, flag string, value *string, allowed ...string) {
	CompleteFlag(c, flag, cobra.FixedCompletions(allowed, cobra.ShellCompDirectiveNoFileComp))
	CheckFirst(c, func(*cobra.Command) error {
		if !slices.Contains(allowed, *value) {
			return Usagef("--%s %q: use %s", flag, *value, strings.Join(allowed, ", "))
		}
		return nil
	})
}

// CheckFirst makes a command run check before the checks that it already has.
func CheckFirst(c *cobra.Command, check func(*cobra.Command) error) {
	next := c.PreRunE
	c.PreRunE = func(c *cobra.Command, args []string) error {
		if err := check(c); err != nil || next == nil {
			return err
		}
		return next(c, args)
	}
}

// DurationVar defines a duration flag that accepts pipeline syntax, such as 7d.
func DurationVar(flags *pflag.FlagSet, to *time.Duration, name string, value time.Duration, usage string) {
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
