package cli

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
)

var update = flag.Bool("update", false, "rewrite the generated pages")

// TestDocs: docs/reference/cli.md matches the commands' help texts.
func TestDocs(t *testing.T) {
	const file = "../docs/reference/cli.md"
	var b bytes.Buffer
	b.WriteString("# The command line\n\n<!-- Generated from the commands: go test ./cli -run TestDocs -update -->\n\n" +
		"Exit status 0 means success, 1 means failure, and 2 means that the input was invalid and nothing was\n" +
		"done. `--output` (`-o`) takes `text`, the default, or `json`, and `--yes` (`-y`) skips the request for\n" +
		"confirmation. `millrace completion bash` (or `zsh`, `fish`, `powershell`)\n" +
		"prints a script that completes commands, flags, topics, groups and settings.\n\n" +
		"Flags that several commands share come first. A [profile](../guide/install.md#profiles) can keep the connection flags.\n")
	root := rootCommand(term.New(nil, nil, nil), false)
	root.SetContext(context.Background())
	connecting := &cobra.Command{}
	remote.New(nil).AddFlags(connecting)
	connection := flagRows(connecting)
	rowsOf := func(path ...string) []string {
		c, _, err := root.Find(path)
		if err != nil {
			t.Fatal(err)
		}
		return flagRows(c)
	}
	// both returns the flags that two commands share, except those that an earlier group has.
	output := rowsOf("version")
	grouped := slices.Concat(connection, output)
	both := func(a, b []string) []string {
		rows := slices.DeleteFunc(a, func(row string) bool { return !slices.Contains(b, row) || slices.Contains(grouped, row) })
		grouped = append(grouped, rows...)
		return rows
	}
	var shared []sharedFlags
	for _, s := range []sharedFlags{
		{"Connection flags", connection},
		{"Registry flags", both(rowsOf("produce"), rowsOf("run"))},
		{"Tier flags", both(rowsOf("log", "verify"), rowsOf("run"))},
		{"Encryption flags", both(rowsOf("cluster", "restore"), rowsOf("run"))},
		{"Data directory flag", both(rowsOf("pipeline", "list"), rowsOf("pipeline", "pause"))},
		{"Node flags", both(rowsOf("server"), rowsOf("run"))},
		{"Pipeline flags", both(rowsOf("plan"), rowsOf("run"))},
		{"ACL flags", both(rowsOf("acl", "create"), rowsOf("acl", "list"))},
	} {
		fmt.Fprintf(&b, "\n## %s\n\n%s", s.name, strings.Join(s.rows, ""))
		shared = append(shared, sharedFlags{fmt.Sprintf("[%s](#%s)", s.name, anchor(s.name)), s.rows})
	}
	shared = append(shared, sharedFlags{"`--output`", output}, sharedFlags{"`--yes`", both(rowsOf("cluster", "invite"), rowsOf("cluster", "elect"))})
	writeCommands(&b, root, shared, map[string]string{})
	if *update {
		if err := os.WriteFile(file, b.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	have, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(have, b.Bytes()) {
		t.Errorf("%s is out of date: go test ./cli -run TestDocs -update", file)
	}
}

// sharedFlags are described once, and only named by the commands that take them.
type sharedFlags struct {
	name string
	rows []string
}

func anchor(heading string) string { return strings.ToLower(strings.ReplaceAll(heading, " ", "-")) }

// writeCommands writes a section for each command that does something. Seen maps the text that
// follows a first paragraph to the first command that has it.
func writeCommands(b *bytes.Buffer, c *cobra.Command, shared []sharedFlags, seen map[string]string) {
	if c.Runnable() && !c.HasAvailableSubCommands() {
		about := c.Long
		if about == "" {
			about = c.Short + "."
		}
		if first, rest, ok := strings.Cut(about, "\n\n"); ok && seen[rest] != "" {
			about = fmt.Sprintf("%s For details, see [%s](#%s).", first, seen[rest], anchor(seen[rest]))
		} else if ok {
			seen[rest] = c.CommandPath()
		}
		if use := strings.TrimSuffix(c.UseLine(), " [flags]"); use != c.CommandPath() {
			about = "`" + use + "`\n\n" + about
		}
		fmt.Fprintf(b, "\n## %s\n\n%s\n", c.CommandPath(), asMarkdown(about))
		if c.Example != "" {
			fmt.Fprintf(b, "\n```\n%s\n```\n", strings.TrimRight(c.Example, "\n"))
		}
		writeFlags(b, flagRows(c), shared)
	}
	for _, child := range c.Commands() {
		if child.IsAvailableCommand() && child.Name() != "completion" && child.Name() != "help" {
			writeCommands(b, child, shared, seen)
		}
	}
}

// asMarkdown fences the indented parts of a help text, which are tables.
func asMarkdown(text string) string {
	var out []string
	fenced := false
	for line := range strings.SplitSeq(text, "\n") {
		indented := strings.HasPrefix(line, "  ")
		if indented != fenced && (indented || line != "") {
			if fenced = indented; fenced && len(out) > 0 && out[len(out)-1] != "" {
				out = append(out, "")
			}
			out = append(out, "```")
			if !fenced {
				out = append(out, "")
			}
		}
		out = append(out, line)
	}
	if fenced {
		out = append(out, "```")
	}
	return strings.Join(out, "\n")
}

// writeFlags lists a command's own flags, and names the shared ones.
func writeFlags(b *bytes.Buffer, rows []string, shared []sharedFlags) {
	var names []string
	own := rows
	for _, s := range shared {
		others := func(rows []string) []string {
			return slices.DeleteFunc(slices.Clone(rows), func(row string) bool { return slices.Contains(s.rows, row) })
		}
		// A command may describe some of the shared flags in its own words.
		if taken := len(rows) - len(others(rows)); 2*taken > len(s.rows) {
			for _, row := range s.rows {
				flag := "`" + strings.Split(row, "`")[1] + "`"
				if !strings.Contains(strings.Join(rows, ""), "- "+flag) {
					s.name += " (except " + flag + ")"
				}
			}
			own, names = others(own), append(names, s.name)
		}
	}
	if len(own) > 0 {
		b.WriteString("\n" + strings.Join(own, ""))
	}
	if len(names) > 0 {
		fmt.Fprintf(b, "\nAlso: %s.\n", strings.Join(names, ", "))
	}
}

// flagRows returns an item of a list for each flag of a command.
func flagRows(c *cobra.Command) (rows []string) {
	c.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) {
		if f.Hidden || f.Name == "help" {
			return
		}
		name := "`--" + f.Name + "`"
		_, usage := pflag.UnquoteUsage(f)
		if f.Shorthand != "" {
			name += ", `-" + f.Shorthand + "`"
		}
		if !slices.Contains([]string{"", "[]", "false", "0", "0s"}, f.DefValue) {
			usage += " (default: `" + strings.Trim(f.DefValue, "[]") + "`)"
		}
		rows = append(rows, fmt.Sprintf("- %s: %s\n", name, usage))
	})
	return rows
}
