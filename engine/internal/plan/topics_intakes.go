package plan

import (
	"cmp"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/topicname"
)

// Intake is what an epoch has recorded of a source's intake: the internal topic that stores the records of a source that
// cannot seek.
type Intake struct {
	Topic string
	Read  int64 // the committed offset
}

// HasIntake reports whether a node is a source with an intake.
func HasIntake(n *dsl.Node) bool { return n.Kind == dsl.Source && n.Source.Intake != nil }

// Intakes returns the sources that have an intake.
func (p *Plan) Intakes() []*dsl.Node {
	return slices.DeleteFunc(slices.Clone(p.Graph.Nodes), func(n *dsl.Node) bool { return !HasIntake(n) })
}

// IntakeTopic returns the intake topic of the source with this stable name.
func (p *Plan) IntakeTopic(stableName string) string {
	return topicname.OfNode(p.Graph.Name, topicname.Intake, stableName)
}

// SourceTopics returns the topics that a source reads, which may be its intake, or "". It is safe for concurrent use.
// Until NameIntake has been called, it assumes the source's most likely stable name.
func (p *Plan) SourceTopics(source *dsl.Node) topicname.Selection {
	if !HasIntake(source) {
		return connector.LogTopics(source.Source)
	}
	return topicname.Selection(p.IntakeOf(source))
}

// IntakeOf returns the intake topic of a source that has one; see SourceTopics.
func (p *Plan) IntakeOf(source *dsl.Node) string { return p.IntakeTopic(p.intakeName(source)) }

// Indexed reports whether the epochs record an event-time index of a source's partitions.
func (p *Plan) Indexed(source *dsl.Node) bool {
	repeatable := source.EventTime != nil && (!source.EventTime.Arrival || p.RecordsArrivals(source))
	return connector.LogTopic(source.Source) != "" && repeatable && !p.Temporary
}

// IntakeID returns the transactional ID with which the active worker writes a source's intake. Sources that receive on
// every worker use none.
func (p *Plan) IntakeID(source *dsl.Node) string {
	return p.Graph.Name + "/intake/" + p.intakeName(source)
}

func (p *Plan) intakeName(source *dsl.Node) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if name, ok := p.intakes[source]; ok {
		return name
	}
	return cmp.Or(source.Was, source.Name)
}

// NameIntake sets the stable name of a source with an intake, and reports whether its topic has changed.
func (p *Plan) NameIntake(source *dsl.Node, stableName string) (changed bool) {
	changed = p.intakeName(source) != stableName
	p.mu.Lock()
	defer p.mu.Unlock()
	p.intakes[source] = stableName
	return changed
}
