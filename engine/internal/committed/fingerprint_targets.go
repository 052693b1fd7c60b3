package committed

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/restoredtopic"
	"github.com/millrace/millrace/operators/spec"
)

// TargetRecord describes the rows in a sink's target, such as a topic or a database table. It is empty if no sink writes
// there any longer.
type TargetRecord struct {
	Table string `json:"table,omitempty"` // stable name of the operator that stores the table
	Keys  string `json:"keys,omitempty"`  // a hash; while it is unchanged, the table's state has every key of the target
	Rows  string `json:"rows,omitempty"`  // the fingerprint, or Refreshing
	Sweep bool   `json:"sweep,omitempty"` // the refresh must also delete unknown keys
	// Stream is set while the topic may hold the records of a stream that the table replaces; see sink_replaced_streams.go.
	Stream bool `json:"stream,omitempty"`
	// Bound tells whether the keys hold their window's "start" or "end".
	Bound string `json:"bound,omitempty"`
	// KeyFormat names the format of a topic's keys.
	KeyFormat string `json:"key_format,omitempty"`
}

// Refreshing takes the place of TargetRecord.Rows until a refresh has written the whole table to the target. It matches
// no fingerprint, so the refresh begins again after a crash, and after a return to the previous pipeline file.
const Refreshing = "refreshing"

// TargetRecord returns the record that a table's sink has once its target is up to date.
func (fp *Fingerprinter) TargetRecord(sink *dsl.Node) TargetRecord {
	return fp.targetRecord(sink, func(table *dsl.Node) string { return table.Op.StateLayout.Encode() })
}

func (fp *Fingerprinter) targetRecord(sink *dsl.Node, layoutOf func(table *dsl.Node) string) TargetRecord {
	path := plan.PathTo(sink.Inputs[0][0])
	r := TargetRecord{Table: fp.names.Of(path.Origin)}
	if column, isEnd := sink.WindowKey(); isEnd {
		r.Bound = "end"
	} else if column != "" {
		r.Bound = "start"
	}
	if v, has := keyFormatOf(sink); v.Set {
		r.KeyFormat = v.Sub.Get("name").Text
	} else if has {
		r.KeyFormat = "text"
	}
	r.Rows = digest(func(w io.Writer) {
		fp.describePath(w, path)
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

// keyFormatOf returns the setting key_format of a sink that writes to the log. has is false for any other sink.
func keyFormatOf(sink *dsl.Node) (_ spec.Value, has bool) {
	if sink.Sink.Topic == "" && sink.Sink.TopicPrefix == "" {
		return spec.Value{}, false
	}
	v, has := sink.Config.Values["key_format"]
	return v, has
}

// describeKeyFormat writes the format of a topic's keys, since another format changes every key. Of the schema
// registry's formats only the name counts, which TargetRecord.KeyFormat has.
func describeKeyFormat(w io.Writer, sink *dsl.Node) {
	v, _ := keyFormatOf(sink)
	if v.Set && !slices.Contains([]string{"avro", "protobuf", "json_schema"}, v.Sub.Get("name").Text) {
		describeValue(w, v)
	}
}

// pathBehindResults returns a hash of what TargetRecord.Rows covers, except the table's own columns. For a SQL query, the
// hash leaves out the names and the order of the select list.
func (fp *Fingerprinter) pathBehindResults(sink *dsl.Node) string {
	_, path := plan.PathTo(sink.Inputs[0][0]).Results()
	return digest(func(w io.Writer) {
		if i := slices.IndexFunc(path.Edges, func(e dsl.Edge) bool { return e.From.Name == e.From.PartOf }); i > 0 {
			fp.describeSteps(w, plan.TablePath{Edges: path.Edges[:i]})
			describeSelected(w, path.Edges[i].From)
			path.Edges = path.Edges[i:]
		}
		fp.describeSteps(w, path)
		describeSink(w, sink)
	})
}

// describeSelected writes the expressions of a query's last part.
func describeSelected(w io.Writer, n *dsl.Node) {
	var texts []string
	for _, note := range n.Op.Notes {
		note.Name = ""
		texts = append(texts, encodeNote(note)+" in "+note.Zone)
	}
	slices.Sort(texts)
	fmt.Fprintf(w, "selects %q\n", texts)
}

func describeSink(w io.Writer, sink *dsl.Node) {
	fmt.Fprintf(w, "format %q\n", sink.Format.Name)
	describeConfig(w, sink.Format.Config, nil)
	describeConfig(w, sink.Config, func(v spec.Value) bool { return v.Type == spec.Expr || v.Type == spec.ExprMap })
}

// BeginRefresh makes the next epoch record that a sink is being refreshed.
func (fp *Fingerprinter) BeginRefresh(sink *dsl.Node, sweep bool) {
	record := fp.TargetRecord(sink)
	record.Rows, record.Sweep = Refreshing, sweep
	record.Stream = fp.HoldsStream(sink)
	fp.Next.Targets[fp.names.TargetID(sink)] = record
}

// EndRefresh makes the next epoch record that a sink has its whole table.
func (fp *Fingerprinter) EndRefresh(sink *dsl.Node) {
	id := fp.names.TargetID(sink)
	fp.Next.Targets[id] = fp.TargetRecord(sink)
	fp.Next.confirm(id)
}

// MarkStream makes the next epoch record that a sink's topic holds a stream, which its refresh must replace.
func (fp *Fingerprinter) MarkStream(sink *dsl.Node) {
	record := fp.Next.Targets[fp.names.TargetID(sink)]
	record.Stream = true
	fp.Next.Targets[fp.names.TargetID(sink)] = record
}

// HoldsStream reports whether no refresh has ended since MarkStream.
func (fp *Fingerprinter) HoldsStream(sink *dsl.Node) bool {
	return fp.Next.Targets[fp.names.TargetID(sink)].Stream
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
