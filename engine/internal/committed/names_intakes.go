package committed

import (
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
)

// An intake is an internal topic in which a source stores the records that it receives. It is read like any source topic,
// with offsets in the pipeline's group. Only its name is special: the name contains the source's stable name, and so
// depends on the last epoch.

// intakeNames returns the stable names of the sources that have an intake.
func (ns *Names) intakeNames() (names []string) {
	for _, n := range ns.plan.Intakes() {
		names = append(names, ns.Of(n))
	}
	return names
}

// RemovedIntakes returns the stable names of the intakes that the last epoch had, and that no source reads now.
func (ns *Names) RemovedIntakes(last *Record) []string {
	now := ns.intakeNames()
	return slices.DeleteFunc(slices.Clone(last.Intakes), func(as string) bool { return slices.Contains(now, as) })
}

// Intake returns the intake of a stable name, as far as this epoch has read it.
func (r *Record) Intake(p *plan.Plan, as string) plan.Intake {
	topic := p.IntakeTopic(as)
	return plan.Intake{Topic: topic, Read: r.Offsets[client.TopicPartition{Topic: topic}.String()]}
}

// intakesAfter returns the stable name that each source with an intake has after an epoch. It returns nil if the `was`
// settings in the pipeline file contradict each other, which Epoch.Load reports.
func intakesAfter(p *plan.Plan, last *Record) map[*dsl.Node]string {
	names, err := NameNodes(p.Graph, last.Names, last.Dropped)
	if err != nil {
		return nil
	}
	found := map[*dsl.Node]string{}
	for _, n := range p.Intakes() {
		found[n] = names[dsl.Source.String()][n.Name].As
	}
	return found
}

// nameIntakes gives the plan the stable names of the intakes after an epoch, and reports whether the name of a topic has
// changed.
func (l *Log) nameIntakes(last *Record) (changed bool) {
	for n, as := range intakesAfter(l.plan, last) {
		changed = l.plan.NameIntake(n, as) || changed
	}
	return changed
}
