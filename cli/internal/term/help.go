package term

import (
	"cmp"
	"fmt"
	"os"
	"path"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/millrace/millrace/operators/spec"
)

// HelpWidth returns the width at which help wraps on a terminal of so many columns, 0 for none.
func HelpWidth(columns int) int { return max(80, min(columns, 120)) }

func init() {
	cobra.AddTemplateFuncs(map[string]any{"wrappedFlags": wrappedFlags, "groupedFlags": groupedFlags})
}

// WrapHelp makes every command wrap its flag descriptions, some of which need three lines.
func WrapHelp(root *cobra.Command) {
	root.SetUsageTemplate(strings.NewReplacer(
		"Flags:\n{{.LocalFlags.FlagUsages", "{{groupedFlags .",
		".InheritedFlags.FlagUsages", "wrappedFlags .InheritedFlags",
	).Replace(root.UsageTemplate()))
}

// FlagGroups is the annotation of a command whose help groups its flags. Each line is a heading, a colon
// and patterns of flag names, as for path.Match. A flag appears at the first pattern that matches it.
const FlagGroups = "flag-groups"

func groupedFlags(c *cobra.Command) string {
	var sections []string
	shown := map[string]bool{}
	for line := range strings.Lines(cmp.Or(c.Annotations[FlagGroups], "Flags: *")) {
		heading, patterns, _ := strings.Cut(line, ":")
		var group pflag.FlagSet // keeps the order of insertion
		for pattern := range strings.FieldsSeq(patterns) {
			c.LocalFlags().VisitAll(func(f *pflag.Flag) {
				if ok, _ := path.Match(pattern, f.Name); ok && !shown[f.Name] {
					shown[f.Name] = true
					group.AddFlag(f)
				}
			})
		}
		sections = append(sections, heading+":\n"+wrappedFlags(&group))
	}
	return strings.Join(sections, "\n")
}

func wrappedFlags(f *pflag.FlagSet) string {
	return wrapFlags(f.FlagUsages(), HelpWidth(columns(os.Stdout)))
}

// flagLine splits a usage line into the flag with its type, and the description.
var flagLine = regexp.MustCompile(`^( +(?:-\w, )?--[\w-]+(?: \w+)?)\s*(.*)$`)

// wrapFlags wraps pflag's usage lines to width and aligns the descriptions. A long flag name
// gets its own line.
func wrapFlags(usages string, width int) string {
	const column = 30
	var b strings.Builder
	for line := range strings.Lines(usages) {
		parts := flagLine.FindStringSubmatch(strings.TrimRight(line, "\n"))
		if parts == nil {
			b.WriteString(line)
			continue
		}
		b.WriteString(parts[1])
		at := len(parts[1])
		if at > column-2 {
			b.WriteByte('\n')
			at = 0
		}
		b.WriteString(strings.Repeat(" ", column-at))
		b.WriteString(strings.Join(WrapText(parts[2], width-column), "\n"+strings.Repeat(" ", column)))
		b.WriteByte('\n')
	}
	return b.String()
}

// CheckCommand rejects an unknown command before its flags are parsed.
func CheckCommand(root *cobra.Command, args []string) error {
	if len(args) == 0 || strings.HasPrefix(args[0], "-") {
		return nil
	}
	name := args[0]
	if strings.HasPrefix(name, cobra.ShellCompRequestCmd) || name == "help" || name == "completion" {
		return nil
	}
	for _, c := range root.Commands() {
		if c.Name() == name || c.HasAlias(name) {
			return nil
		}
	}
	return Usagef("unknown command %q%s (run millrace --help for a list)", name, didYouMean(root, name))
}

// didYouMean suggests the subcommand of c closest to name.
func didYouMean(c *cobra.Command, name string) string {
	var known []string
	for _, child := range c.Commands() {
		if child.IsAvailableCommand() {
			known = append(known, child.Name())
		}
	}
	if near := spec.Nearest(name, known); near != "" {
		return fmt.Sprintf("; did you mean %s?", near)
	}
	return ""
}
