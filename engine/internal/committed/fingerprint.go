package committed

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/traits"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/spec"
)

// Fingerprinter hashes the pipeline file, and compares the hashes with the last epoch's. It finds which state and which
// targets an edit affects; package upgrade decides what to do about them.
//
// An edit to a stream applies only to later rows. An edit downstream of a table applies to all of the table's rows, since
// each row may be retracted later, and the retraction must then match what the table's readers hold. So every epoch
// records a fingerprint for each operator or sink that reads a table. It is a hash of the path from the operator that
// stores the table to that reader.
//
//  1. A fingerprint names nodes by their stable names, so a rename changes none.
//  2. The hashes of what a stream's state was built with are copied from epoch to epoch. Only a rebuild or a conversion
//     replaces them, and undoing an edit does not make the state look fresh.
//  3. The epochs between BeginRefresh and EndRefresh record the target as Refreshing.
//  4. A target that no sink writes any longer keeps an empty entry, unless only its sink's name has identified it.
type Fingerprinter struct {
	plan   *plan.Plan
	names  *Names
	loaded *Record

	Next           *Fingerprints     // as the next epoch records them
	upstreamHashes map[string]string // the UpstreamHash that each state was built with, by stable name
}

func (fp *Fingerprinter) load(log *Recorded) {
	fp.Next = fp.present(log)
	fp.loadUpstreamHashes(log)
}

// differFrom reports whether the next epoch records other fingerprints than the last.
func (fp *Fingerprinter) differFrom(last *Record) bool {
	return !fp.Next.Equal(last.Fingerprints)
}

// Fingerprints is the part of an epoch record that describes what the readers of tables hold.
type Fingerprints struct {
	Operators map[string]string       `json:"operators,omitempty"` // by stable name
	Targets   map[string]TargetRecord `json:"targets,omitempty"`   // by TargetID
	Topics    map[string]string       `json:"topics,omitempty"`    // hex IDs of the targets that are topics, by name
	// Inputs holds the result of Inputs, by which a new pipeline tells whether it may be this one under another name.
	Inputs []string `json:"inputs,omitempty"`
	// Expressions holds the OwnExpressions that each table of a stream was built with, by stable name.
	Expressions map[string]string `json:"expressions,omitempty"`
	// Formats holds the SourceFormats that each state was built with.
	Formats map[string]string `json:"formats,omitempty"`
	// Held holds a hash of the columns that each operator's buffered rows are known to have, by stable name.
	Held map[string]string `json:"held,omitempty"`
	// Paths holds, for each operator that reads tables, a hash of the path to each input, followed by a hash of its own
	// expressions. Columns holds a hash of each computed column of an aggregate, whose state survives edits of these
	// columns. Streams holds, for each input, a hash of the path by which the stored rows of a stream have come. All
	// three are by stable name; see fingerprint_paths.go. Paths also has the pathBehindResults of each sink, by TargetID.
	Paths   map[string][]string          `json:"paths,omitempty"`
	Columns map[string]map[string]string `json:"columns,omitempty"`
	Streams map[string][]string          `json:"streams,omitempty"`
	// Holders holds the nearest holders before each keyed operator and sink; see fingerprint_holders.go.
	Holders map[string][]string `json:"holders,omitempty"`
	// Parts holds the PartHash of each part of a query that keeps a stream, by stable name.
	Parts map[string]string `json:"parts,omitempty"`
	// Selected holds, for each aggregate that is a part of a query, the names of the query's columns.
	Selected map[string][]string `json:"selected,omitempty"`
	// Programs holds the programHash of each Go operator that has been rebuilt, by stable name. The entry ends when the
	// operator runs with another build or other settings.
	Programs map[string]string `json:"programs,omitempty"`
	// Newest has the stable names of the tables that have kept the newest row by event time ever since they began or
	// were rebuilt. Any other table may hold a row that was merely read last.
	Newest map[string]bool `json:"newest,omitempty"`
	// Assumed lists the operators and targets whose fingerprints are only assumed, since an edit may have gone unnoticed.
	// A rebuild or a refresh confirms them.
	Assumed []string `json:"assumed,omitempty"`
}

// Equal reports whether o is not nil and has the same fingerprints as f.
func (f *Fingerprints) Equal(o *Fingerprints) bool {
	return o != nil && maps.Equal(f.Operators, o.Operators) && maps.Equal(f.Targets, o.Targets) &&
		maps.Equal(f.Topics, o.Topics) && maps.Equal(f.Expressions, o.Expressions) && maps.Equal(f.Formats, o.Formats) &&
		maps.Equal(f.Programs, o.Programs) && maps.Equal(f.Newest, o.Newest) &&
		maps.EqualFunc(f.Holders, o.Holders, slices.Equal) &&
		maps.Equal(f.Held, o.Held) && slices.Equal(f.Assumed, o.Assumed) && maps.EqualFunc(f.Columns, o.Columns, maps.Equal)
}

// present returns the fingerprints of the present graph. It keeps an empty entry for each target of the last
// epoch that no sink writes any longer.
func (fp *Fingerprinter) present(log *Recorded) *Fingerprints {
	last, was := &log.Epoch, cmp.Or(log.Epoch.Fingerprints, &Fingerprints{})
	f := &Fingerprints{Operators: map[string]string{}, Targets: map[string]TargetRecord{}, Topics: map[string]string{},
		Expressions: map[string]string{}, Formats: map[string]string{}, Held: map[string]string{}, Programs: map[string]string{},
		Paths: map[string][]string{}, Columns: map[string]map[string]string{}, Streams: map[string][]string{}, Parts: map[string]string{},
		Inputs: Inputs(fp.plan.Graph), Holders: fp.presentHolders(), Selected: map[string][]string{}, Newest: map[string]bool{}}
	for id := range was.Targets {
		if !strings.HasPrefix(id, ownTarget) {
			f.Targets[id] = TargetRecord{}
		}
	}
	maps.Copy(f.Topics, was.Topics)
	maps.Copy(f.Topics, log.tableTopics)
	for _, stage := range fp.plan.Stages {
		n, as := stage.Head, fp.names.Of(stage.Head)
		maps.Copy(f.Formats, fp.FormatsOfState(n, last))
		fp.addPaths(f, n, last)
		if hash := was.Programs[as]; hash != "" && hash == programHash(n) {
			f.Programs[as] = hash
		}
		if n.Op.KeepsNewest && (was.Newest[as] || last.lacksOperator(as)) {
			f.Newest[as] = true
		}
		if n.PartOf != "" && !plan.ReadsOnlyTables(n) {
			f.Parts[as] = PartHash(n)
		}
		if n.Table != nil && !plan.ReadsOnlyTables(n) {
			f.Expressions[as] = cmp.Or(was.Expressions[as], OwnExpressions(fp.plan, n))
		}
		if n.Op.Holds != nil {
			f.Held[as] = digest(func(w io.Writer) { io.WriteString(w, HeldRows(n).Columns()) })
		}
		if plan.EmitsChanges(n) {
			f.Operators[as] = digest(func(w io.Writer) { fp.describePath(w, plan.PathTo(n.Inputs[0][0])) })
		}
		if len(n.TableInputs()) == 0 {
			continue
		}
		f.Operators[as] = fp.OfOperator(n)
		if plan.ReadsOnlyTables(n) && was.IsAssumed(as) {
			f.Assumed = append(f.Assumed, as)
		}
	}
	for _, n := range fp.plan.TableSinks() {
		id := fp.names.TargetID(n)
		record := fp.TargetRecord(n)
		record.Stream = was.Targets[id].Stream
		f.Targets[id] = record
		f.Paths[id] = []string{fp.pathBehindResults(n)}
		if was.IsAssumed(id) {
			f.Assumed = append(f.Assumed, id)
		}
	}
	return f
}

// Inputs describes what a graph reads: the topics by name or pattern, and all other sources only by their verbs, since two paths or
// addresses can lead to the same rows.
func Inputs(g *dsl.Graph) (inputs []string) {
	for _, n := range g.Nodes {
		if n.Kind == dsl.Source {
			inputs = append(inputs, strings.TrimSpace(n.Verb+" "+connector.LogTopic(n.Source)))
		}
	}
	slices.Sort(inputs)
	return slices.Compact(inputs)
}

// MayShareRows reports whether two of the results of Inputs can stand for the same rows.
func MayShareRows(a, b string) bool {
	verb, topics, _ := strings.Cut(a, " ")
	otherVerb, others, _ := strings.Cut(b, " ")
	return a == b || verb == otherVerb && topicname.Selection(topics).Overlaps(topicname.Selection(others))
}

// HeldRows returns a new traits.HeldRows of an operator that buffers rows.
func HeldRows(n *dsl.Node) traits.HeldRows {
	wanted := make([][]string, len(n.Inputs)) // all columns, in a graph that was not pruned
	copy(wanted, n.Needs)
	return n.Op.Holds(wanted)
}

// IsAssumed reports whether Assumed lists a stable name or a TargetID. f is nil before the first epoch.
func (f *Fingerprints) IsAssumed(id string) bool { return f != nil && slices.Contains(f.Assumed, id) }

// lacksOperator reports whether the pipeline had no operator with a stable name.
func (r *Record) lacksOperator(as string) bool {
	return r.Names.Owners(dsl.Operator)[as] == ""
}

// MayHoldOldRows reports whether an old row may have replaced a newer row in a table; see Fingerprints.Newest.
func (fp *Fingerprinter) MayHoldOldRows(n *dsl.Node) bool {
	return n.Op.KeepsNewest && !fp.Next.Newest[fp.names.Of(n)]
}

// confirm records that an operator or target has been computed from the whole table.
func (f *Fingerprints) confirm(id string) {
	f.Assumed = slices.DeleteFunc(f.Assumed, func(assumed string) bool { return assumed == id })
}

// OfOperator returns the fingerprint of a keyed operator that reads tables. Its state layout
// covers its own settings, but not all of its expressions.
func (fp *Fingerprinter) OfOperator(n *dsl.Node) string {
	return digest(func(w io.Writer) {
		for i, edges := range n.Inputs {
			if slices.Contains(n.TableInputs(), edges[0].From) {
				fmt.Fprintf(w, "input %d\n", i)
				for _, path := range plan.PathsTo(edges...) {
					fp.describePath(w, path)
				}
			}
		}
		if plan.ReadsOnlyTables(n) {
			describeNotes(w, n.Op.Notes, fp.plan.Graph.Zone.String())
		}
	})
}

// OwnExpressions returns a hash of an operator's expressions. Its state stays readable if one changes
// that its layout does not cover, such as a table's `delete`.
func OwnExpressions(p *plan.Plan, n *dsl.Node) string {
	return digest(func(w io.Writer) { describeNotes(w, n.Op.Notes, p.Graph.Zone.String()) })
}

// describePath writes what decides a path's rows. It writes no node's name except the stable name of the table.
func (fp *Fingerprinter) describePath(w io.Writer, path plan.TablePath) {
	if plan.Keyed(path.Origin) {
		fmt.Fprintf(w, "table %q %q\n", fp.names.Of(path.Origin), path.Edges[0].Schema().Names())
	}
	fp.describeSteps(w, path)
}

func (fp *Fingerprinter) describeSteps(w io.Writer, path plan.TablePath) {
	for i, e := range path.Edges {
		if i > 0 && !e.From.Op.Regroups {
			fp.describeVerb(w, e.From)
		}
		if e.Port != plan.MainPort {
			fmt.Fprintf(w, "port %q\n", e.Port)
		}
	}
}

func (fp *Fingerprinter) describeVerb(w io.Writer, n *dsl.Node) {
	fmt.Fprintf(w, "verb %q\n", n.Verb)
	config := n.Config
	if n.Op.Lookup || n.Op.ByCommit { // `lookup` states what such a join has always done without it
		config.Values = maps.Clone(config.Values)
		delete(config.Values, "lookup")
	}
	describeConfig(w, config, nil)
	describeNotes(w, n.Op.Notes, fp.plan.Graph.Zone.String())
}

func describeNotes(w io.Writer, notes []operators.Note, zone string) {
	for _, note := range notes {
		fmt.Fprintf(w, "%q in %q\n", encodeNote(note), cmp.Or(note.Zone, zone))
	}
}

// encodeNote joins the fields of a note for a hash. The result is a stored format, and is never shown.
func encodeNote(note operators.Note) string {
	encoded := note.Text
	if note.Name != "" {
		encoded = note.Name + ": " + encoded
	}
	if note.Exact {
		encoded += " (literals as decimals)"
	}
	return encoded
}

// describeConfig writes the settings that the pipeline file states. Unless wanted is nil, it writes only the settings
// that wanted accepts. Defaults are left out, so that a new setting changes no fingerprint.
func describeConfig(w io.Writer, c spec.Config, wanted func(spec.Value) bool) {
	for _, name := range slices.Sorted(maps.Keys(c.Values)) {
		v := c.Values[name]
		if v.Type == spec.Zone && v.Zone.String() != "UTC" && wanted == nil {
			fmt.Fprintf(w, "%q in %q\n", name, v.Zone) // written even if unset, since its default is the pipeline's time zone
		} else if v.Set && (wanted == nil || wanted(v)) {
			fmt.Fprintf(w, "%q:", name)
			describeValue(w, v)
		}
	}
}

func describeValue(w io.Writer, v spec.Value) {
	if v.Secret {
		return
	}
	fmt.Fprintf(w, "(%q", v.Text)
	for _, name := range v.Names {
		describeValue(w, name)
	}
	for _, e := range v.Map {
		fmt.Fprintf(w, "%q:", e.Key)
		describeValue(w, e.Value)
	}
	if v.Sub != nil {
		describeConfig(w, *v.Sub, nil)
	}
	for _, c := range v.List {
		describeConfig(w, c, nil)
		io.WriteString(w, ",")
	}
	io.WriteString(w, ")")
}

func digest(write func(io.Writer)) string {
	h := fnv.New64a()
	write(h)
	return fmt.Sprintf("%016x", h.Sum64())
}

// rebuilt records that an operator's state was computed by the present pipeline file.
func (fp *Fingerprinter) rebuilt(n *dsl.Node) {
	as := fp.names.Of(n)
	fp.upstreamHashes[as] = UpstreamHash(fp.plan.Graph, n)
	if hash := programHash(n); hash != "" {
		fp.Next.Programs[as] = hash
	}
	if n.Op.KeepsNewest {
		fp.Next.Newest[as] = true
	}
	if fp.Next.Streams[as] != nil {
		fp.Next.Streams[as] = fp.streams(n)
	}
	fp.Next.confirm(as)
	maps.Copy(fp.Next.Formats, fp.SourceFormats(n))
	if _, recorded := fp.Next.Expressions[as]; recorded {
		fp.Next.Expressions[as] = OwnExpressions(fp.plan, n)
	}
}

// rename follows Names.rename. It computes the fingerprints again, since the fingerprint of a table's reader covers the
// table's stable name.
func (fp *Fingerprinter) rename(to renames) {
	fp.upstreamHashes = renamed(to, fp.upstreamHashes)
	was := *fp.Next
	was.Expressions, was.Streams = renamed(to, was.Expressions), renamed(to, was.Streams)
	was.Programs, was.Newest = renamed(to, was.Programs), renamed(to, was.Newest)
	was.Formats, was.Assumed = map[string]string{}, nil
	for id, hash := range fp.Next.Formats {
		operator, source, _ := strings.Cut(id, " ")
		was.Formats[to.of(operator)+" "+source] = hash
	}
	for _, id := range fp.Next.Assumed {
		was.Assumed = append(was.Assumed, to.of(id))
	}
	fp.Next = fp.present(&Recorded{Epoch: Record{Names: fp.names.StableNames, Fingerprints: &was}})
	for _, sink := range fp.plan.TableSinks() {
		if target := was.Targets[fp.names.TargetID(sink)]; target.Rows == Refreshing {
			fp.BeginRefresh(sink, target.Sweep)
		}
	}
}
