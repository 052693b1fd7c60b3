package committed

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/operator"
)

// An OperatorFingerprint changes with every column of a table, and does not show which input was edited. The hashes in
// this file are finer. They can show that an edit does not affect a table's reader, or that the rows which the reader
// stores of one input are still right. Where the last epoch lacks them, only the OperatorFingerprint decides.

// UnknownHash equals no hash. It stands for a path by which rows have come that may differ from the present one.
const UnknownHash = "unknown"

// addPaths adds the finer fingerprints of a keyed operator to f.
func (fp *Fingerprinter) addPaths(f *Fingerprints, n *dsl.Node, last *Record) {
	as := fp.names.Of(n)
	if len(n.TableInputs()) > 0 {
		f.Paths[as] = fp.paths(n)
	}
	if columns := fp.definitions(n); len(columns) > 0 {
		f.Columns[as] = columns
		nodes := fp.plan.Graph.Nodes
		if last := slices.IndexFunc(nodes, func(part *dsl.Node) bool { return part.PartOf == n.PartOf && part.Name == n.PartOf }); last >= 0 {
			f.Selected[as] = nodes[last].Schema.Names()
		}
	}
	if plan.ReadsOnlyTables(n) || !plan.MayStoreRows(n) {
		return
	}
	f.Streams[as] = fp.streams(n)
	made := last.UpstreamHashes[as]
	switch was := last.Fingerprints; {
	case was != nil && was.Streams[as] != nil:
		f.Streams[as] = was.Streams[as]
	case made != "" && (made != UpstreamHash(fp.plan.Graph, n) || !fp.sameFormats(n, last)):
		f.Streams[as] = slices.Repeat([]string{UnknownHash}, len(n.Inputs))
	}
}

func (fp *Fingerprinter) sameFormats(n *dsl.Node, last *Record) bool {
	was := fp.FormatsOfState(n, last)
	for id, format := range fp.SourceFormats(n) {
		if was[id] != format {
			return false
		}
	}
	return true
}

// paths returns a hash of the path to each input of a table's reader, followed by a hash of the reader's own expressions.
func (fp *Fingerprinter) paths(n *dsl.Node) (hashes []string) {
	defines := plan.Implements[operator.Definer](n)
	for i, edges := range n.Inputs {
		hashes = append(hashes, digest(func(w io.Writer) {
			if !slices.Contains(n.TableInputs(), edges[0].From) {
				return
			}
			for _, path := range plan.PathsTo(edges...) {
				fp.describeOrigin(w, n, i, path.Origin)
				if plan.Keyed(path.Origin) && plan.Implements[operator.Definer](path.Origin) {
					_, path = path.Results()
				}
				fp.describeSteps(w, path)
			}
		}))
	}
	return append(hashes, digest(func(w io.Writer) {
		if defines {
			return
		}
		for i := range n.Inputs {
			fmt.Fprintf(w, "needs %q\n", plan.Needs(n, i))
		}
		if plan.ReadsOnlyTables(n) {
			describeNotes(w, n.Op.Notes, fp.plan.Graph.Zone.String())
		}
	}))
}

// describeOrigin writes the node whose table arrives at an input of n.
func (fp *Fingerprinter) describeOrigin(w io.Writer, n *dsl.Node, input int, origin *dsl.Node) {
	fmt.Fprintf(w, "%s %q\n", origin.Kind, fp.names.Of(origin))
	if join, ok := plan.As[operator.Joiner](n); ok && origin.Kind == dsl.Source {
		fmt.Fprintf(w, "by %q\n", join.TableKey(input))
	}
}

// definitions returns a hash for each computed column of an aggregate.
func (fp *Fingerprinter) definitions(n *dsl.Node) map[string]string {
	definer, ok := operator.CallStateOf(n.Op).(operator.Definer)
	if !ok {
		return nil
	}
	hashes := map[string]string{}
	for name, text := range definer.Definitions() {
		hashes[name] = digest(func(w io.Writer) {
			io.WriteString(w, text)
			if n.Op.After == nil {
				return
			}
			for _, note := range n.Op.After.Notes {
				if note.Name == name && note.Zone != "UTC" {
					fmt.Fprintf(w, " in %q", note.Zone)
				}
			}
		})
	}
	return hashes
}

// streams returns, for each input of n, a hash of all that decides the input's rows. The hash of a table input covers
// nothing.
func (fp *Fingerprinter) streams(n *dsl.Node) (hashes []string) {
	known := map[*dsl.Node]string{}
	for _, edges := range n.Inputs {
		hashes = append(hashes, digest(func(w io.Writer) {
			if !slices.Contains(n.TableInputs(), edges[0].From) {
				fp.describeUpstream(w, edges, known)
			}
		}))
	}
	return hashes
}

// describeUpstream writes what decides the rows on some edges. It leaves out the names of operators. It also leaves out
// where a source reads, since state keeps the rows of a former topic. known caches the hashes of the nodes that have been
// visited.
func (fp *Fingerprinter) describeUpstream(w io.Writer, edges []dsl.Edge, known map[*dsl.Node]string) {
	for _, e := range edges {
		if n := e.From; n != nil && known[n] == "" {
			known[n] = digest(func(w io.Writer) {
				if n.Kind == dsl.Source {
					fp.describeSource(w, n)
					return
				}
				fp.describeVerb(w, n)
				for _, edges := range n.Inputs {
					fp.describeUpstream(w, edges, known)
				}
			})
		}
		fmt.Fprintf(w, "%s %q,", known[e.From], e.Port)
	}
	io.WriteString(w, "\n")
}

func (fp *Fingerprinter) describeSource(w io.Writer, n *dsl.Node) {
	fmt.Fprintf(w, "source %q\n", fp.names.Of(n))
	describeFormat(w, n)
	describeSchema(w, n.Schema)
	describeRecord(w, n)
}

// skipsFailedResults reports whether a table that n reads leaves out the rows in which the expression of a column fails.
// Every column then affects which rows the table has.
func skipsFailedResults(n *dsl.Node) bool {
	return slices.ContainsFunc(n.TableInputs(), func(table *dsl.Node) bool {
		return slices.ContainsFunc(plan.PathsTo(dsl.Edge{From: table}), func(path plan.TablePath) bool {
			stage, _ := path.Results()
			return stage != nil && stage.Op.MayFail && stage.OnError.Action != dsl.Fail
		})
	})
}

// Redefined reports whether the last epoch computed any of the given columns of a table in another way.
func (fp *Fingerprinter) Redefined(table *dsl.Node, last *Record, columns ...string) bool {
	if last.Fingerprints == nil || !plan.Keyed(table) {
		return false
	}
	now := fp.definitions(table)
	for name, was := range last.Fingerprints.Columns[fp.names.Of(table)] {
		if now[name] != was && slices.ContainsFunc(columns, func(column string) bool { return column == name || strings.HasPrefix(column, name+".") }) {
			return true
		}
	}
	return false
}

// SamePath reports whether a table reaches an input of n by the same path as in the last epoch. The table's columns may
// differ.
func (fp *Fingerprinter) SamePath(n *dsl.Node, input int, last *Record) bool {
	as, was := fp.names.Of(n), last.Fingerprints
	if was == nil {
		return false
	}
	if paths := was.Paths[as]; paths != nil {
		return input < len(paths)-1 && paths[input] == fp.paths(n)[input]
	}
	return was.Operators[as] == fp.OfOperator(n)
}

// HadWholeTable reports whether an input of a join got the changes of a source in the last epoch, with nothing in between.
func (fp *Fingerprinter) HadWholeTable(n *dsl.Node, input int, source *dsl.Node, last *Record) bool {
	as, was := fp.names.Of(n), last.Fingerprints
	if was == nil {
		return false
	}
	if paths := was.Paths[as]; paths != nil {
		return input < len(paths)-1 && paths[input] == digest(func(w io.Writer) { fp.describeOrigin(w, n, input, source) })
	}
	return was.Operators[as] == digest(func(w io.Writer) { fmt.Fprintf(w, "input %d\n", input) }) &&
		plan.Feeding(fp.plan.Graph, n.Inputs[input][0].From)[source]
}

// SameFormat reports whether an operator's state was built from a source as it is read now.
func (fp *Fingerprinter) SameFormat(n, source *dsl.Node, last *Record) bool {
	return last.Fingerprints != nil && last.Fingerprints.Formats[fp.names.Of(n)+" "+fp.names.Of(source)] == FormatHash(source)
}

// SameStream reports whether all rows that an operator.Lister stores of a stream input came by the path that they would
// take now.
func (fp *Fingerprinter) SameStream(n *dsl.Node, input int) bool {
	was := fp.Next.Streams[fp.names.Of(n)]
	return input < len(was) && was[input] == fp.streams(n)[input]
}

// retractsOtherRows reports whether the path from a table to an operator has changed, or a column that the operator uses.
func (fp *Fingerprinter) retractsOtherRows(n *dsl.Node, last *Record) bool {
	as, was := fp.names.Of(n), last.Fingerprints
	switch {
	case last.Names.Owners(dsl.Operator)[as] == "" || len(n.TableInputs()) == 0:
		return false
	}
	for _, table := range plan.Origins(n) {
		if fp.Redefined(table, last, plan.ColumnsUsed(n, table)...) {
			return true
		}
	}
	return was.Operators[as] != fp.OfOperator(n) && (!slices.Equal(was.Paths[as], fp.paths(n)) || skipsFailedResults(n))
}
