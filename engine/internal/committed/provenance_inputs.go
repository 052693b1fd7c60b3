package committed

import (
	"cmp"
	"encoding/hex"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/offsetmeta"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/operators/columnar"
)

// State keeps the rows of a source that was pointed elsewhere, removed or detached. But a replay reads only the sources
// that the pipeline file names now. So each operator and sink with a provenance has a list of its inputs, and a former
// input stays on that list.

// AnyInput is the Index of a former Input if it is unknown which of the node's inputs got its rows.
const AnyInput = -1

// maxFiles keeps Input.Files far below the size of a record.
const maxFiles = 128

// maxGivenUp bounds the entries that GiveUpRows leaves for one source and input.
const maxGivenUp = 8

// maxFormerTopics keeps the inputs of a node far below the size of a record, however many topics come and go.
const maxFormerTopics = 256

// Input is a source whose rows reach a node, or once did.
type Input struct {
	Index  int    `json:"index"`            // among the node's inputs
	Source string `json:"source,omitempty"` // stable name
	Verb   string `json:"verb,omitempty"`
	// A topic is the same input under any source's name. A source without a topic is identified by Source and Verb, and
	// its position lists what it has read. For a source of several topics, Topic is their topicname.Selection; each of
	// these topics gets an entry of its own only once it is a former input.
	Topic   string `json:"topic,omitempty"`
	TopicID string `json:"topic_id,omitempty"`
	// OutOfOrder is nil if the rows have no event time.
	OutOfOrder *int64 `json:"out_of_order,omitempty"`

	Former bool `json:"former,omitzero"`
	// LastEpoch is the last epoch that can have read a former input; 0 if that is unknown.
	LastEpoch uint64 `json:"last_epoch,omitzero"`
	// End is the highest event time in the rows of a former input; nil if that is unknown.
	End *int64 `json:"end,omitempty"`
	// GivenUp is set if the state has since been replaced without this input's rows. The entry still protects final
	// windows, and keeps the node's StateLoss from ending.
	GivenUp bool `json:"given_up,omitzero"`
	// Files holds the last positions of the splits that were missing at a rewind, unless there are more than maxFiles.
	Files map[string][]byte `json:"files,omitempty"`

	selected map[string]string // for a present source of several topics: their hex IDs, by name
}

// is reports whether a recorded input is, or is among, a present input.
func (in Input) is(other Input) bool {
	if id, among := other.selected[in.Topic]; among {
		other.Topic, other.TopicID = in.Topic, id
	}
	if in.Topic == "" {
		return other.Topic == "" && in.Source == other.Source && (in.Verb == other.Verb || in.Verb == "" && !in.GivenUp)
	}
	return in.Topic == other.Topic && (in.TopicID == "" || other.TopicID == "" || in.TopicID == other.TopicID)
}

// FormerInputs returns the inputs that have fed a node, and that the pipeline file no longer connects to it.
func (pv *Provenances) FormerInputs(n *dsl.Node) []Input {
	return slices.DeleteFunc(pv.of(n).Inputs, func(in Input) bool { return !in.Former })
}

// GiveUpInputs makes the next epoch record that a node no longer has the rows of each former input for which gone returns
// true.
func (pv *Provenances) GiveUpInputs(n *dsl.Node, gone func(Input) bool) {
	p := pv.of(n)
	for i, in := range p.Inputs {
		p.Inputs[i].GivenUp = in.GivenUp || in.Former && gone(in)
	}
	pv.set(n, p)
}

// GiveUpRows makes the next epoch record that the nodes downstream of a source lack some of its rows, which the source's
// position no longer shows. end is the highest event time in these rows, and files holds the positions of their splits.
func (pv *Provenances) GiveUpRows(source *dsl.Node, end int64, files map[string][]byte) {
	if len(files) > maxFiles {
		files = nil
	}
	for _, n := range pv.plan.Graph.Nodes {
		for i := range n.Inputs {
			if hasProvenance(n) && slices.Contains(pv.sourcesAt(n, i), source) {
				p := pv.of(n)
				p.Inputs = withGivenUp(p.Inputs, Input{Index: i, Source: pv.names.Of(source), Former: true, LastEpoch: pv.number.Load(), End: knownTime(end), GivenUp: true, Files: files})
				pv.set(n, p)
			}
		}
	}
}

// withGivenUp appends an entry of GiveUpRows. Beyond maxGivenUp it merges the two oldest entries, whose rows RegainRows
// can then no longer restore.
func withGivenUp(inputs []Input, added Input) []Input {
	var alike []int
	for i, in := range inputs {
		if in.GivenUp && in.Verb == "" && in.Source == added.Source && in.Index == added.Index {
			alike = append(alike, i)
		}
	}
	if len(alike) >= maxGivenUp {
		first, joined := inputs[alike[0]], &inputs[alike[1]]
		joined.extendTo(first.End)
		joined.Files = nil
		inputs = slices.Delete(inputs, alike[0], alike[0]+1)
	}
	return append(inputs, added)
}

// givenUpBefore returns the entries of GiveUpRows that a new node copies from the existing nodes, since a replay lacks
// the same rows for the new node.
func (pv *Provenances) givenUpBefore(log *Recorded, n *dsl.Node) (all []Input) {
	var recorded []Input
	for _, key := range slices.Sorted(maps.Keys(log.side)) {
		var p provenance
		if strings.HasPrefix(key, provenancePrefix) && log.sideRecord(key, &p) {
			recorded = append(recorded, p.Inputs...)
		}
	}
	for i := range n.Inputs {
		for _, source := range pv.sourcesAt(n, i) {
			for _, in := range recorded {
				in.Index = i
				taken := slices.ContainsFunc(all, func(other Input) bool { return reflect.DeepEqual(in, other) })
				if in.GivenUp && in.Verb == "" && in.Source == pv.names.Of(source) && !taken {
					all = withGivenUp(all, in)
				}
			}
		}
	}
	return all
}

// RegainRows makes the next epoch undo each GiveUpRows of a source whose files are back.
func (pv *Provenances) RegainRows(source *dsl.Node, areBack func(files map[string][]byte) bool) {
	for _, n := range pv.plan.Graph.Nodes {
		p := pv.of(n)
		had := len(p.Inputs)
		p.Inputs = slices.DeleteFunc(p.Inputs, func(in Input) bool { return in.Source == pv.names.Of(source) && in.Files != nil && areBack(in.Files) })
		if len(p.Inputs) < had {
			pv.set(n, p)
		}
	}
}

// presentInputs returns the inputs that the pipeline file gives a node, followed by the former inputs that have had rows.
func (pv *Provenances) presentInputs(log *Recorded, n *dsl.Node, recorded []Input) []Input {
	var present, former []Input
	for i := range n.Inputs {
		for _, source := range pv.sourcesAt(n, i) {
			present = append(present, pv.inputOf(log, source, i))
		}
	}
	for _, in := range log.byTopic(recorded) {
		if slices.ContainsFunc(present, in.is) || pv.hasSnapshot(log, in) || pv.passesNewTable(log, n, in) {
			continue
		}
		if !in.Former {
			end, read := log.highestOf(in)
			if !read {
				continue
			}
			in.Former, in.End = true, knownTime(end)
			in.LastEpoch = log.Epoch.Epoch
		}
		former = append(former, in)
	}
	return append(present, withFewerTopics(former)...)
}

// byTopic replaces each input of several topics by an input for each of these topics that the last epoch has read.
func (l *Recorded) byTopic(recorded []Input) (all []Input) {
	last := cmp.Or(l.beforeAdoption, &l.Epoch)
	for _, in := range recorded {
		topics := topicname.Selection(in.Topic)
		if !topics.IsSeveral() {
			all = append(all, in)
			continue
		}
		for _, topic := range last.inputTopics() {
			in.Topic, in.TopicID = topic, last.TopicIDs[topic]
			if gap, restored := l.restored[topic]; restored && gap == "" {
				in.TopicID = l.sourceTopics[topic]
			}
			if topics.Has(topic) {
				all = append(all, in)
			}
		}
	}
	return all
}

// withFewerTopics merges the oldest former topics beyond maxFormerTopics. A merged entry stays even if its topic returns.
func withFewerTopics(former []Input) []Input {
	for i := 0; len(former) > maxFormerTopics && i < len(former); {
		first := former[i]
		j := slices.IndexFunc(former[i+1:], func(in Input) bool { return in.Topic != "" && in.Index == first.Index && in.GivenUp == first.GivenUp })
		if first.Topic == "" || j < 0 {
			i++
			continue
		}
		joined := &former[i+1+j]
		joined.TopicID, joined.LastEpoch = "and others", max(joined.LastEpoch, first.LastEpoch)
		joined.extendTo(first.End)
		former = slices.Delete(former, i, i+1)
	}
	return former
}

// extendTo makes a former input cover rows up to another End too.
func (in *Input) extendTo(end *int64) {
	if end == nil || in.End != nil && *end > *in.End {
		in.End = end
	}
}

// hasSnapshot reports whether an input has become a table that a snapshot replaces, as when `snapshot: false` is removed.
// sourcesAt leaves such an input out, but it is no former input, since a replay lacks none of its rows.
func (pv *Provenances) hasSnapshot(log *Recorded, in Input) bool {
	return !in.Former && slices.ContainsFunc(pv.plan.Graph.Nodes, func(n *dsl.Node) bool {
		return n.Kind == dsl.Source && n.Source.ReplaysAhead && in.is(pv.inputOf(log, n, in.Index))
	})
}

// passesNewTable reports whether an input reaches a node through an operator that gave a stream, and now gives a table: windows
// that were final, or a join that was not regular. sourcesAt leaves such an input out, but it is no former input, since the
// rebuild of that operator reads it.
func (pv *Provenances) passesNewTable(log *Recorded, n *dsl.Node, in Input) bool {
	for up := range plan.Feeding(pv.plan.Graph, n) {
		if up == nil || up == n || up.Op == nil || in.Former || log.Epoch.lacksOperator(pv.names.Of(up)) {
			continue
		}
		if isRegularJoin := up.Table != nil && len(up.Inputs) > 1; up.Op.Corrected == nil && !isRegularJoin {
			continue
		}
		for i := range up.Inputs {
			if slices.ContainsFunc(pv.sourcesAt(up, i), func(source *dsl.Node) bool { return in.is(pv.inputOf(log, source, i)) }) {
				return true
			}
		}
	}
	return false
}

// sourcesAt returns the sources whose rows reach an input of a node. It leaves out the sources upstream of a stored
// table, since a backfill reads that table from its state.
func (pv *Provenances) sourcesAt(n *dsl.Node, input int) []*dsl.Node {
	reached := map[*dsl.Node]bool{}
	follow := func(edges []dsl.Edge) {
		for _, e := range edges {
			reached[e.From] = reached[e.From] || !plan.IsTable(e)
		}
	}
	follow(n.Inputs[input])
	for _, up := range slices.Backward(pv.plan.Graph.Nodes) {
		for i, edges := range up.Inputs {
			if reached[up] && up.ChangeSource(i) == nil {
				follow(edges)
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(pv.plan.Graph.Nodes), func(up *dsl.Node) bool {
		return up.Kind != dsl.Source || !reached[up] || up.Source.Whole || up.Source.ReplaysAhead // a snapshot replaces all earlier rows
	})
}

func (pv *Provenances) inputOf(log *Recorded, source *dsl.Node, index int) Input {
	topics := pv.plan.SourceTopics(source)
	in := Input{Index: index, Source: pv.names.Of(source), Verb: source.Verb, Topic: string(topics)}
	if topics.IsSeveral() {
		in.selected = map[string]string{}
		for _, topic := range log.TopicsOf(topics) {
			in.selected[topic] = log.sourceTopics[topic]
		}
	}
	in.TopicID = cmp.Or(log.sourceTopics[in.Topic], log.Epoch.TopicIDs[in.Topic])
	if t := source.EventTime; t != nil {
		in.OutOfOrder = new(t.OutOfOrder.Microseconds())
	}
	return in
}

// unrecordedInputs returns what may have fed a node that has no provenance: all topics and sources that the pipeline has
// read, and that no source in the pipeline file continues.
func (pv *Provenances) unrecordedInputs(log *Recorded) (all []Input) {
	topics, sources := map[string]bool{}, map[string]bool{}
	for tp := range log.groupOffsets {
		topics[tp.Topic] = topicname.PipelineOf(tp.Topic) != pv.plan.Graph.Name
	}
	for key, at := range log.Splits {
		sources[key.Source] = sources[key.Source] || at.Position != nil
	}
	outOfOrder := int64(0) // a former source's out_of_order is unknown, so assume the largest in the pipeline
	for _, f := range pv.plan.Sources {
		for _, topic := range log.TopicsOf(pv.plan.SourceTopics(f.Head)) {
			topics[topic] = false
		}
		sources[pv.names.Of(f.Head)] = false
		outOfOrder = max(outOfOrder, cmp.Or(f.Head.EventTime, &dsl.EventTime{}).OutOfOrder.Microseconds())
	}
	for _, topic := range slices.Sorted(maps.Keys(topics)) {
		if topics[topic] {
			all = append(all, Input{Index: AnyInput, Topic: topic, OutOfOrder: &outOfOrder})
		}
	}
	for _, topic := range log.adopted {
		all = append(all, Input{Index: AnyInput, Topic: topic, TopicID: log.beforeAdoption.TopicIDs[topic], OutOfOrder: &outOfOrder})
	}
	for _, source := range slices.Sorted(maps.Keys(sources)) {
		if sources[source] {
			all = append(all, Input{Index: AnyInput, Source: source, OutOfOrder: &outOfOrder})
		}
	}
	return all
}

// HighestRead returns a bound of the event times of all rows that a source has read. It is MinTime if there were
// none, and MaxTime if it is unknown.
func (pv *Provenances) HighestRead(log *Recorded, source *dsl.Node) int64 {
	if pv.plan.SourceTopics(source) == "" {
		end, _ := log.highestOf(pv.inputOf(log, source, 0))
		return end
	}
	end := columnar.MinTime
	for tp, offset := range log.Epoch.OffsetsIn(pv.plan.SourceTopics(source)) {
		highest, known := pv.positions.HighestBefore(source, tp, offset)
		if !known {
			return columnar.MaxTime
		}
		end = max(end, highest)
	}
	return end
}

// highestOf is like Provenances.HighestRead, but derives the bound from the committed watermarks. It also reports whether any
// row was read.
func (l *Recorded) highestOf(in Input) (end int64, read bool) {
	if l.beforeAdoption != nil && (l.Recreated(in) || slices.Contains(l.left, in.Topic)) {
		l = &Recorded{Epoch: *l.beforeAdoption}
	}
	watermarks := map[string]int64{} // by split
	for key, at := range l.Splits {
		if in.Topic == "" && key.Source == in.Source && at.Position != nil {
			watermarks[key.Split] = at.Watermark
		}
	}
	for tp, at := range l.groupOffsets {
		if _, watermark, foreign := offsetmeta.Parse(at.Metadata); tp.Topic == in.Topic && foreign == nil && at.Offset > l.Epoch.Origins[tp.String()].First {
			watermarks[tp.String()] = watermark
		}
	}
	for tp, offset := range l.Epoch.OffsetsIn(topicname.Selection(in.Topic)) {
		at, _ := l.Epoch.Position(tp)
		if offset > l.Epoch.Origins[tp.String()].First {
			watermarks[tp.String()] = at.Watermark
		}
	}
	end = columnar.MinTime
	for _, watermark := range watermarks {
		end = max(end, HighestAt(watermark, in.OutOfOrder))
	}
	for tp, at := range l.groupOffsets {
		if tp.Topic == in.Topic { // a split that waits for an upstream pipeline can have rows ahead of its watermark
			end = max(end, sinkwatermark.HoldIn(at.Metadata).Highest())
		}
	}
	return end, len(watermarks) > 0
}

// HighestAt returns the highest event time in the rows of a split that has a watermark, or MaxTime if that is unknown.
func HighestAt(watermark int64, outOfOrder *int64) int64 {
	if outOfOrder == nil || watermark < operator.SinceEver {
		return columnar.MaxTime
	}
	return eventtime.Add(watermark, *outOfOrder)
}

func knownTime(t int64) *int64 {
	if t == columnar.MaxTime {
		return nil
	}
	return &t
}

// sourceTopicIDs returns the hex ID of each topic that has an ID, by name.
func sourceTopicIDs(topics map[string]*client.Topic) map[string]string {
	ids := map[string]string{}
	for name, t := range topics {
		if t != nil && t.ID != [16]byte{} {
			ids[name] = hex.EncodeToString(t.ID[:])
		}
	}
	return ids
}
