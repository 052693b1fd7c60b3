package committed

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/restoredtopic"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/spec"
)

// An edit to a stream applies only to later rows. An edit downstream of a table applies to all of the table's rows, since
// each row may be retracted later, and the retraction must then match what the table's readers hold. So every epoch
// records a fingerprint for each operator or sink that reads a table. It is a hash of the path from the operator that
// stores the table to that reader.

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
	// Holders holds the nearest holders before each keyed operator and sink; see fingerprint_holders.go. It is nil, and
	// not empty, if an earlier release wrote the record.
	Holders map[string][]string `json:"holders,omitzero"`
	// Parts holds the PartHash of each part of a query that keeps a stream, by stable name.
	Parts map[string]string `json:"parts,omitempty"`
	// Selected holds, for each aggregate that is a part of a query, the names of the query's columns.
	Selected map[string][]string `json:"selected,omitempty"`
	// Programs holds the programHash of each Go operator that has been rebuilt, by stable name. The entry ends when the
	// operator runs with another build or other settings.
	Programs map[string]string `json:"programs,omitempty"`
	// Newest has the stable names of the tables that have kept the newest row by event time ever since they began or
	// were rebuilt. The tables of earlier releases kept the row that was read last.
	Newest map[string]bool `json:"newest,omitempty"`
	// IntegerQueries holds dsl.Graph.IntegerQueries. It is nil, and not empty, if an earlier release wrote the record.
	IntegerQueries []string `json:"integer_queries,omitzero"`
	// Assumed lists the operators and targets that existed before epochs recorded fingerprints. Their fingerprints are
	// only assumed, since an edit may have gone unnoticed.
	Assumed []string `json:"assumed,omitempty"`
}

// TargetRecord describes the rows in a sink's target, such as a topic or a database table. It is empty if no sink writes
// there any longer.
type TargetRecord struct {
	Table string `json:"table,omitempty"` // stable name of the operator that stores the table
	Keys  string `json:"keys,omitempty"`  // a hash; while it is unchanged, the table's state has every key of the target
	Rows  string `json:"rows,omitempty"`  // the fingerprint, or Refreshing
	Sweep bool   `json:"sweep,omitempty"` // the refresh must also delete unknown keys
	// Stream is set while the topic may hold the records of a stream that the table replaces; see sink_replaced_streams.go.
	Stream bool `json:"stream,omitempty"`
	// Bound tells whether the keys hold their window's "start" or "end". Earlier releases do not record it.
	Bound string `json:"bound,omitempty"`
	// KeyFormat names the format of a topic's keys. Earlier releases do not record it.
	KeyFormat string `json:"key_format,omitempty"`
}

// Refreshing takes the place of TargetRecord.Rows until a refresh has written the whole table to the target. It matches
// no fingerprint, so the refresh begins again after a crash, and after a return to the previous pipeline file.
const Refreshing = "refreshing"

// Equal reports whether o is not nil and has the same fingerprints as f. An earlier release, which records fewer fields,
// may have written o.
func (f *Fingerprints) Equal(o *Fingerprints) bool {
	return o != nil && maps.Equal(f.Operators, o.Operators) && maps.EqualFunc(f.Targets, o.Targets, sameTarget) &&
		maps.Equal(f.Topics, o.Topics) && maps.Equal(f.Expressions, o.Expressions) && maps.Equal(f.Formats, o.Formats) &&
		maps.Equal(f.Programs, o.Programs) && maps.Equal(f.Newest, o.Newest) &&
		(o.Holders == nil || maps.EqualFunc(f.Holders, o.Holders, slices.Equal)) &&
		maps.Equal(f.Held, o.Held) && slices.Equal(f.Assumed, o.Assumed) && f.hasColumnsOf(o)
}

// hasColumnsOf reports whether the aggregates that o has recorded have the same columns in f.
func (f *Fingerprints) hasColumnsOf(o *Fingerprints) bool {
	for as, columns := range o.Columns {
		if !maps.Equal(f.Columns[as], columns) {
			return false
		}
	}
	return true
}

func sameTarget(now, was TargetRecord) bool {
	was.Bound = cmp.Or(was.Bound, now.Bound)
	was.KeyFormat = cmp.Or(was.KeyFormat, now.KeyFormat)
	return was == now
}

// presentFingerprints returns the fingerprints of the present graph. It keeps an empty entry for each target of the last
// epoch that no sink writes any longer.
func (c *Epoch) presentFingerprints(log *Recorded) *Fingerprints {
	last, was := &log.Epoch, cmp.Or(log.Epoch.Fingerprints, &Fingerprints{})
	f := &Fingerprints{Operators: map[string]string{}, Targets: map[string]TargetRecord{}, Topics: map[string]string{},
		Expressions: map[string]string{}, Formats: map[string]string{}, Held: map[string]string{}, Programs: map[string]string{},
		Paths: map[string][]string{}, Columns: map[string]map[string]string{}, Streams: map[string][]string{}, Parts: map[string]string{},
		Inputs: Inputs(c.plan.Graph), Holders: c.presentHolders(), Selected: map[string][]string{}, Newest: map[string]bool{}, IntegerQueries: append([]string{}, c.plan.Graph.IntegerQueries()...)}
	for id := range was.Targets {
		if !strings.HasPrefix(id, ownTarget) {
			f.Targets[id] = TargetRecord{}
		}
	}
	maps.Copy(f.Topics, was.Topics)
	maps.Copy(f.Topics, log.tableTopics)
	for _, stage := range c.plan.Stages {
		n, as := stage.Head, c.StableName(stage.Head)
		maps.Copy(f.Formats, c.FormatsOfState(n, last))
		c.addPaths(f, n, last)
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
			f.Expressions[as] = cmp.Or(was.Expressions[as], OwnExpressions(c.plan, n))
		}
		if n.Op.Holds != nil {
			f.Held[as] = digest(func(w io.Writer) { io.WriteString(w, HeldRows(n).Columns()) })
		}
		if plan.EmitsChanges(n) {
			f.Operators[as] = digest(func(w io.Writer) { c.describePath(w, plan.PathTo(n.Inputs[0][0])) })
		}
		if len(n.TableInputs()) == 0 {
			continue
		}
		f.Operators[as] = c.OperatorFingerprint(n)
		if plan.ReadsOnlyTables(n) && last.Assumes(dsl.Operator, as, as) {
			f.Assumed = append(f.Assumed, as)
		}
	}
	for _, n := range c.plan.TableSinks() {
		id := c.TargetID(n)
		record := c.TargetRecord(n)
		record.Stream = was.Targets[id].Stream
		f.Targets[id] = record
		f.Paths[id] = []string{c.pathBehindResults(n)}
		if last.Assumes(dsl.Sink, c.StableName(n), id) {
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
			inputs = append(inputs, strings.TrimSpace(n.Verb+" "+connectors.LogTopic(n.Source)))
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

// HeldRows returns a new operators.HeldRows of an operator that buffers rows.
func HeldRows(n *dsl.Node) operators.HeldRows {
	wanted := make([][]string, len(n.Inputs)) // all columns, in a graph that was not pruned
	copy(wanted, n.Needs)
	return n.Op.Holds(wanted)
}

// tableTopicIDs returns the hex ID of each topic that a table is written to, if the cluster has topic IDs. A missing
// topic has the ID "none". The second result is true for the topics that were restored from a backup.
func (l *Log) tableTopicIDs(ctx context.Context) (map[string]string, map[string]bool, error) {
	ids, restored := map[string]string{}, map[string]bool{}
	for _, n := range l.plan.TableSinks() {
		if n.Sink.Topic == "" {
			continue
		}
		switch t, err := l.client.DescribeTopic(ctx, n.Sink.Topic); {
		case errors.Is(err, client.ErrUnknownTopic):
			ids[n.Sink.Topic] = "none"
		case err != nil && !l.mayIgnore(err):
			return nil, nil, err
		case err == nil && t.ID != [16]byte{}:
			ids[t.Name] = hex.EncodeToString(t.ID[:])
			restored[t.Name] = restoredtopic.Is(t)
		}
	}
	return ids, restored, nil
}

// Assumes reports whether a node existed before its fingerprint was first recorded; see Fingerprints.Assumed. The node
// has the stable name as, and its fingerprint is recorded under id.
func (r *Record) Assumes(kind dsl.Kind, as, id string) bool {
	if r.Fingerprints == nil {
		return r.Names.Owners(kind)[as] != ""
	}
	return slices.Contains(r.Fingerprints.Assumed, id)
}

// lacksOperator reports whether the record shows that the pipeline had no operator with a stable name.
func (r *Record) lacksOperator(as string) bool {
	if r.Names == nil { // the first release recorded no names
		return r.Epoch == 0
	}
	return r.Names.Owners(dsl.Operator)[as] == ""
}

// MayHoldOldRows reports whether an old row may have replaced a newer row in a table; see Fingerprints.Newest.
func (c *Epoch) MayHoldOldRows(n *dsl.Node) bool {
	return n.Op.KeepsNewest && !c.Fingerprints.Newest[c.StableName(n)]
}

// confirm records that an operator or target has been computed from the whole table.
func (f *Fingerprints) confirm(id string) {
	f.Assumed = slices.DeleteFunc(f.Assumed, func(assumed string) bool { return assumed == id })
}

// OperatorFingerprint returns the fingerprint of a keyed operator that reads tables. Its state layout
// covers its own settings, but not all of its expressions.
func (c *Epoch) OperatorFingerprint(n *dsl.Node) string {
	return digest(func(w io.Writer) {
		for i, edges := range n.Inputs {
			if slices.Contains(n.TableInputs(), edges[0].From) {
				fmt.Fprintf(w, "input %d\n", i)
				for _, path := range plan.PathsTo(edges...) {
					c.describePath(w, path)
				}
			}
		}
		if plan.ReadsOnlyTables(n) {
			describeNotes(w, n.Op.Notes, c.plan.Graph.Zone.String())
		}
	})
}

// OwnExpressions returns a hash of an operator's expressions. Its state stays readable if one changes
// that its layout does not cover, such as a table's `delete`.
func OwnExpressions(p *plan.Plan, n *dsl.Node) string {
	return digest(func(w io.Writer) { describeNotes(w, n.Op.Notes, p.Graph.Zone.String()) })
}

// TargetRecord returns the record that a table's sink has once its target is up to date.
func (c *Epoch) TargetRecord(sink *dsl.Node) TargetRecord {
	return c.targetRecord(sink, func(table *dsl.Node) string { return table.Op.StateLayout })
}

func (c *Epoch) targetRecord(sink *dsl.Node, layoutOf func(table *dsl.Node) string) TargetRecord {
	path := plan.PathTo(sink.Inputs[0][0])
	r := TargetRecord{Table: c.StableName(path.Origin)}
	if column, isEnd := sink.WindowKey(); isEnd {
		r.Bound = "end"
	} else if column != "" {
		r.Bound = "start"
	}
	if v := sink.Config.Values["key_format"]; sink.Verb == "topic" && v.Set {
		r.KeyFormat = v.Sub.Get("name").Text
	} else if sink.Verb == "topic" {
		r.KeyFormat = "text"
	}
	r.Rows = digest(func(w io.Writer) {
		c.describePath(w, path)
		describeSink(w, sink)
	})
	r.Keys = digest(func(w io.Writer) {
		fmt.Fprintf(w, "%q", r.Table)
		for _, k := range sink.Key {
			fmt.Fprintf(w, " %d", slices.Index(sink.Table.Key, k.Text))
		}
		describeKeyFormat(w, sink)
		if !path.KeepsKey() || sink.Sink.PlacedBy != "" {
			io.WriteString(w, r.Rows)
		} else if sink.Sink.TopicPrefix != "" { // another suffix puts a key into another topic
			describeConfig(w, sink.Config, func(v spec.Value) bool { return v.Type == spec.Expr })
		}
		if plan.Keyed(path.Origin) && !plan.Scannable(path.Origin) { // the operator's state can be empty, and so change freely, while the target has rows
			io.WriteString(w, layoutOf(path.Origin))
		}
	})
	return r
}

// describeKeyFormat writes the format of a topic's keys, since another format changes every key. Earlier releases have
// recorded fingerprints without the schema registry's formats, so only TargetRecord.KeyFormat covers these formats.
func describeKeyFormat(w io.Writer, sink *dsl.Node) {
	v := sink.Config.Values["key_format"]
	if sink.Verb == "topic" && v.Set && !slices.Contains([]string{"avro", "protobuf", "json_schema"}, v.Sub.Get("name").Text) {
		describeValue(w, v)
	}
}

// pathBehindResults returns a hash of what TargetRecord.Rows covers, except the table's own columns. For a SQL query, the
// hash leaves out the names and the order of the select list.
func (c *Epoch) pathBehindResults(sink *dsl.Node) string {
	_, path := plan.PathTo(sink.Inputs[0][0]).Results()
	return digest(func(w io.Writer) {
		if i := slices.IndexFunc(path.Edges, func(e dsl.Edge) bool { return e.From.Name == e.From.PartOf }); i > 0 {
			c.describeSteps(w, plan.TablePath{Edges: path.Edges[:i]})
			describeSelected(w, path.Edges[i].From)
			path.Edges = path.Edges[i:]
		}
		c.describeSteps(w, path)
		describeSink(w, sink)
	})
}

// describeSelected writes the expressions of a query's last part.
func describeSelected(w io.Writer, n *dsl.Node) {
	var texts []string
	for _, note := range n.Op.Notes {
		_, text, _ := strings.Cut(note.Text, ": ")
		texts = append(texts, text+" in "+note.Zone)
	}
	slices.Sort(texts)
	fmt.Fprintf(w, "selects %q\n", texts)
}

func describeSink(w io.Writer, sink *dsl.Node) {
	fmt.Fprintf(w, "format %q\n", sink.Format.Name)
	describeConfig(w, sink.Format.Config, nil)
	describeConfig(w, sink.Config, func(v spec.Value) bool { return v.Type == spec.Expr || v.Type == spec.ExprMap })
}

// describePath writes what decides a path's rows. It writes no node's name except the stable name of the table.
func (c *Epoch) describePath(w io.Writer, path plan.TablePath) {
	if plan.Keyed(path.Origin) {
		fmt.Fprintf(w, "table %q %q\n", c.StableName(path.Origin), path.Edges[0].Schema().Names())
	}
	c.describeSteps(w, path)
}

func (c *Epoch) describeSteps(w io.Writer, path plan.TablePath) {
	for i, e := range path.Edges {
		if i > 0 && !e.From.Op.Regroups {
			c.describeVerb(w, e.From)
		}
		if e.Port != plan.MainPort {
			fmt.Fprintf(w, "port %q\n", e.Port)
		}
	}
}

func (c *Epoch) describeVerb(w io.Writer, n *dsl.Node) {
	fmt.Fprintf(w, "verb %q\n", n.Verb)
	describeConfig(w, n.Config, nil)
	describeNotes(w, n.Op.Notes, c.plan.Graph.Zone.String())
}

func describeNotes(w io.Writer, notes []operators.Note, zone string) {
	for _, note := range notes {
		fmt.Fprintf(w, "%q in %q\n", note.Text, cmp.Or(note.Zone, zone))
	}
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

// ownTarget begins the TargetID of a sink whose target is known only by the sink's name.
const ownTarget = "sink "

// TargetID identifies what a sink writes to, so that a renamed sink keeps its rows and a sink with
// another target starts empty.
func (c *Epoch) TargetID(sink *dsl.Node) string {
	id := digest(func(w io.Writer) { fmt.Fprintf(w, "%q %q", sink.Verb, plan.Target(sink)) })
	if plan.Target(sink) == "" || c.plan.SharesTarget(sink) {
		return ownTarget + c.StableName(sink) + " " + id
	}
	return id
}

// BeginRefresh makes the next epoch record that a sink is being refreshed.
func (c *Epoch) BeginRefresh(sink *dsl.Node, sweep bool) {
	record := c.TargetRecord(sink)
	record.Rows, record.Sweep = Refreshing, sweep
	record.Stream = c.HoldsStream(sink)
	c.Fingerprints.Targets[c.TargetID(sink)] = record
}

// EndRefresh makes the next epoch record that a sink has its whole table.
func (c *Epoch) EndRefresh(sink *dsl.Node) {
	id := c.TargetID(sink)
	c.Fingerprints.Targets[id] = c.TargetRecord(sink)
	c.Fingerprints.confirm(id)
}

// Rebuilt makes the next epoch record that an operator's state was computed by the present pipeline file.
func (c *Epoch) Rebuilt(n *dsl.Node) {
	as := c.StableName(n)
	c.upstreamHashes[as] = UpstreamHash(c.plan.Graph, n)
	if hash := programHash(n); hash != "" {
		c.Fingerprints.Programs[as] = hash
	}
	if n.Op.KeepsNewest {
		c.Fingerprints.Newest[as] = true
	}
	c.recordRebuild(n)
	c.recordForgottenWindows(n)
	c.clearVerdict(n)
	c.SetOutsideVerdict(n, connectors.Verdict{})
	if c.Fingerprints.Streams[as] != nil {
		c.Fingerprints.Streams[as] = c.streams(n)
	}
	c.Fingerprints.confirm(as)
	maps.Copy(c.Fingerprints.Formats, c.SourceFormats(n, dsl.Legacy{}))
	if _, recorded := c.Fingerprints.Expressions[as]; recorded {
		c.Fingerprints.Expressions[as] = OwnExpressions(c.plan, n)
	}
}
