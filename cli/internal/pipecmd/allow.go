package pipecmd

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/pflag"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
)

// allowSuffix ends the name of the file that holds the flags of one pipeline's policy. A signal has no arguments,
// and the command line of a running process cannot change.
const allowSuffix = ".allow"

// allowance is what the file beside a pipeline file allows. The file can outlive the edit that it was written for,
// and may be read-only, so its --drop-state counts only for the version that it names.
type allowance struct {
	policy      *engine.StatePolicy
	found       bool // the file exists
	dropIgnored bool // it has --drop-state, but not for this version
}

// readAllowed returns what g, which was read from pipelineFile, is allowed; nothing if there is no such file.
func readAllowed(pipelineFile string, g *dsl.Graph) (allowance, error) {
	var f stateFlags
	path := pipelineFile + allowSuffix
	if info, err := os.Stat(path); pipelineFile == "-" || err != nil || !info.Mode().IsRegular() {
		return allowance{policy: &f.StatePolicy}, nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return allowance{}, term.Usage(err)
	}
	var args []string
	for line := range strings.Lines(string(text)) {
		line, _, _ = strings.Cut(line, "#")
		args = append(args, strings.Fields(line)...)
	}
	flags := pflag.NewFlagSet(path, pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	f.policyFlags(flags)
	versions := flags.StringArray("for-version", nil, "")
	if err = flags.Parse(args); err == nil && flags.NArg() > 0 {
		err = fmt.Errorf("unexpected %q", flags.Arg(0))
	} else if err == nil && len(*versions) > 1 { // an appended line would revive the ones before it
		err = errors.New("it names several versions: remove the flags of earlier edits")
	}
	if err != nil {
		return allowance{}, term.Usagef("%s: %w; it takes --rebuild-state NAME, --drop-state NAME with --for-version VERSION, --accept-gap and --moved-offsets HOW", path, err)
	}
	ignored := len(f.Drop) > 0 && (len(*versions) == 0 || (*versions)[0] != engine.Version(g))
	if ignored {
		f.Drop = nil
	}
	return allowance{policy: &f.StatePolicy, found: true, dropIgnored: ignored}, nil
}

// announce names the file, if there is one.
func (a allowance) announce(t *term.Terminal, pipelineFile string, g *dsl.Graph) {
	if a.found {
		t.Notify("notice", "using the flags in "+pipelineFile+allowSuffix)
	}
	if a.dropIgnored {
		t.Warn("notice", "its "+dropCondition(g))
	}
}

func dropCondition(g *dsl.Graph) string {
	return "--drop-state counts only with --for-version " + engine.Version(g)
}

// metEarlierResults reports whether a pipeline's first start was refused for what a sink's target has.
func metEarlierResults(err error) bool {
	f, ok := errors.AsType[engine.Fault](err)
	return ok && f.EarlierResults
}

// explainLoss adds to a refusal to lose state, or to repeat results, how the file beside v allows that. It returns other errors as they are.
func (v *version) explainLoss(err error) error {
	if !errors.As(err, new(*engine.StateLossError)) && !metEarlierResults(err) {
		return err
	}
	return fmt.Errorf("%w\nwrite such flags into %s%s, where %s", err, v.path, allowSuffix, dropCondition(v.graph))
}
