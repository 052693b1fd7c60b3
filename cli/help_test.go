package cli

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// "millrace topic lst -b HOST" was told about the flag -b, which is right wherever a
// topic's command is, and "millrace topc list" ended with status 1, as if it had been
// tried.
func TestMisspeltCommandsAreWhatIsComplainedOf(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"topc list":                 `unknown command "topc"; did you mean topic?`,
		"topc list -b x --nonsense": `did you mean topic?`,
		"frobnicate":                `unknown command "frobnicate" (run millrace --help`,
		"topic lst -b x":            `millrace topic has no command "lst"`,
		"topic lst -o json":         "did you mean list?",
		"topic":                     "needs one of create, list",
		"topic list --brokerz x":    "unknown flag: --brokerz",
	} {
		millrace(t, "", strings.Fields(args)...).want(t, 2, want)
	}
	millrace(t, "", "topic", "--help").want(t, 0, "add-partitions")
}

// The help of millrace server had lines of 289 columns.
func TestHelpFitsATerminal(t *testing.T) {
	t.Parallel()
	var walk func(c *cobra.Command, path []string)
	walk = func(c *cobra.Command, path []string) {
		help := millrace(t, "", append(path, "--help")...)
		help.want(t, 0)
		for line := range strings.Lines(help.stdout) {
			// Some things are long and cannot be folded: a line of usage, an example to copy.
			if n := utf8.RuneCountInString(strings.TrimRight(line, "\n")); n > 80 && strings.HasPrefix(line, "    ") || n > 100 {
				t.Errorf("%s --help: %d columns: %s", strings.Join(path, " "), n, line)
			}
		}
		for _, child := range c.Commands() {
			if child.Name() != "completion" && child.Name() != "help" {
				walk(child, append(path[:len(path):len(path)], child.Name()))
			}
		}
	}
	walk(rootCommand(term.New(nil, nil, nil), false), nil)
}

// The help of millrace run listed 80 flags by alphabet, with --data among the certificates.
func TestRunHelpGroupsItsFlags(t *testing.T) {
	t.Parallel()
	help := millrace(t, "", "run", "--help")
	help.want(t, 0, "[flags]\n\nCommon flags:\n      --data ")
	if _, rest, _ := strings.Cut(help.stdout, "Other flags:"); strings.Count(rest, " --") != 3 {
		t.Errorf("only --help, --log-format and --verbose need no group:%s", rest)
	}
	millrace(t, "", "lint", "--help").want(t, 0, "\n\nFlags:\n", "--connect")
}

// Raising the level of a cluster to one that its node did not know was answered with
// "The given update version was invalid", and one that it could with "1 is can be".
func TestFinalizeSaysWhichLevelsThereAre(t *testing.T) {
	t.Parallel()
	addr, _ := server(t, t.TempDir())
	millrace(t, "", "cluster", "finalize", "9", "-b", addr).want(t, 1, "the latest is 4", "(INVALID_UPDATE_VERSION)", "once every node runs")
	// Halfway through an upgrade, an old node's answer read as if the level had been raised.
	millrace(t, "", "cluster", "finalize", "--yes", "-b", addr).want(t, 0, "nothing to raise", "upgrade every node")
	millrace(t, "", "cluster", "finalize", "4", "--dry-run", "-b", addr).want(t, 0, "millrace.version 4 can be finalized\n")
	millrace(t, "", "--version").want(t, 0, "millrace ")
	millrace(t, "", "topic", "list", "x").want(t, 2, `takes no argument, not "x"`)
}

// The name of a group came back in an error as it was, and it was one that turns
// terminals red.
func TestErrorsAreNoCommandsToATerminal(t *testing.T) {
	t.Parallel()
	got := millrace(t, "", "topic", "\x1b[31mred")
	got.want(t, 2, "\\x1b[31mred")
	if strings.Contains(got.stderr, "\x1b") {
		t.Errorf("%q", got.stderr)
	}
}

// A pipeline over brokers was told to have its data in a directory that a node would
// serve, and there was no log in it; and one whose source had a misspelt topic ran,
// made that topic, and said nothing.
func TestRunOverBrokersSaysWhatItHas(t *testing.T) {
	t.Parallel()
	pipeline := file(t, "p.yaml", `
pipeline: p
sources:
  s: {topic: misspelt, format: json, schema: {x: int64}}
sinks:
  o: {from: s, topic: out}
`)
	var said string
	// The summary gives no reason if the brokers take three seconds, as they can on a busy machine.
	testwait.Until(t, "a summary with a reason", func() bool {
		addr, node := server(t, t.TempDir())
		defer node.stop(t)
		b := start(t, "run", pipeline, "--brokers", addr)
		b.until(t, "source=s topic=misspelt")
		b.stop(t)
		said = b.stderr.String()
		return !strings.Contains(said, "no records were read")
	})
	for _, want := range []string{"created the missing topic", "state in ", "misspelt is empty"} {
		if !strings.Contains(said, want) {
			t.Errorf("nothing of %q in:\n%s", want, said)
		}
	}
	if strings.Contains(said, "millrace server --data") {
		t.Error(said)
	}
}
