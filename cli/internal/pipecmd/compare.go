package pipecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/internal/text/shell"
)

// standbySessions is how many session timeouts a comparison waits for shard 0, which a dead worker may still have.
const standbySessions = 3

var errComparesElsewhere = errors.New("nothing was compared, because another worker runs the copy; stop the other workers first, and this run copies in their place while it compares")

// checkCompare refuses a --compare that could not keep its promises.
func (f *runFlags) checkCompare(t *term.Terminal, files []*version) error {
	switch {
	case !f.compare:
		return nil
	case f.folder || f.keepOpen:
		return term.Usagef("--compare ends with its result, so it takes one file, and neither --watch nor --keep-open")
	case f.data == "" && f.remote.Brokers == "":
		return term.Usagef("--compare needs the copy's --data or --brokers; a run without them copies everything again")
	case len(f.state.Rebuild) > 0:
		return term.Usagef("--compare repairs nothing; run with --rebuild-state first, and compare afterwards")
	}
	nodes := files[0].graph.Nodes
	if !slices.ContainsFunc(nodes, func(n *dsl.Node) bool { return n.Kind == dsl.Sink && dbcopy.WritesSQL(n.Sink) }) {
		return term.Usagef("--compare needs a sink that copies a source's `tables` to an SQL database")
	}
	for _, n := range nodes {
		if n.Kind == dsl.Sink && n.Schema == dbcopy.Schema && !dbcopy.WritesSQL(n.Sink) {
			t.Warn("notice", "sink "+n.Name+" is not compared, because its target is not an SQL database")
		}
	}
	return nil
}

// compare is drive until the pipeline's copies are compared, and prints how they differ.
func (r *runner) compare(ctx context.Context, p *engine.Pipeline, c *dbcopy.Comparison, drive func(context.Context) outcome) outcome {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var found []dbcopy.Outcome
	unfinished := errors.New("the run has stopped before all tables were compared")
	stopWatching := every(progressEvery, func() {
		if found == nil {
			found = c.Outcomes()
		}
		if found != nil {
			stop()
		} else if s := p.ShardStats()[0]; s.Status == engine.StatusStandby && time.Since(s.StatusSince) > standbySessions*r.flags.session {
			unfinished = errComparesElsewhere
			stop()
		}
	})
	result := drive(ctx)
	stopWatching()
	if found != nil {
		result.err = errors.Join(result.err, cmp.Or(printComparison(r.term, found, r.term.Redact), checkSuspended(p.Stats().Suspended)))
	} else if result.err == nil {
		result.err = unfinished
	}
	return result
}

// checkSuspended returns an error if a table is suspended, also in a sink that is not compared.
func checkSuspended(tables []engine.SuspendedTable) error {
	if len(tables) == 0 {
		return nil
	}
	t := tables[0]
	return fmt.Errorf("%s %s has suspended table %s: %s; %s", t.NodeKind, t.Node, t.Table, t.Reason, t.Fix)
}

// printComparison returns an error if a table differs or is suspended.
func printComparison(w io.Writer, found []dbcopy.Outcome, redact func(string) string) (err error) {
	line := func(format string, args ...any) {
		fmt.Fprintln(w, term.Printable(redact(fmt.Sprintf(format, args...))))
	}
	for _, o := range found {
		for _, d := range o.Unequal {
			line("table %s differs: %d missing, %d extra, %d different", dbcopy.Display(d.Table.Schema, d.Table.Name), d.Missing, d.Extra, d.Different)
			for _, key := range d.Keys {
				line("  %s", key)
			}
			line("  to repair it, run with --rebuild-state %s", shell.Quote(o.Source+"."+dbcopy.Display(d.Table.Schema, d.Table.Name)))
		}
		for _, s := range o.Suspended {
			line("%s", s)
		}
		faulty := len(o.Unequal) + len(o.Suspended)
		line("sink %s: %d of %s equal to the source", o.Sink, o.Equal, term.Plural(o.Equal+faulty, "table", "tables"))
		if faulty > 0 {
			err = errors.New("the copy does not equal its source")
		}
	}
	return err
}
