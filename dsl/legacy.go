package dsl

import (
	"slices"
	"time"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// Legacy selects rules of earlier releases, which the state that they wrote can depend on.
type Legacy struct {
	// FloatLists makes a decimal that an expression takes from a list a float64.
	FloatLists bool
	// DebeziumUTC makes UTC the default zone of the format debezium, instead of the pipeline's.
	DebeziumUTC bool
	// FloatLiterals makes an expression of literals, such as 1 + 0.15, a float64 even next to a decimal.
	FloatLiterals bool
	// NoEmptyRow leaves an aggregate without `by` no row for an empty table, if its columns would have to
	// allow null for that.
	NoEmptyRow bool
	// UntriedArguments lets a row fail in the argument of an aggregate function, even if that stands inside try.
	UntriedArguments bool
	// UnprefixedObjects leaves the objects of a join's right input their names in its results, despite a prefix.
	UnprefixedObjects bool
	// ListedPercentiles makes a query's percentile_disc collect a list of each group's values.
	ListedPercentiles bool
	// RankedFirstRows makes the first row of each key a table, even in a query with expire.
	RankedFirstRows bool
	// RoughLocalTimes lets a query's timestamp without time zone be wrong around a change of daylight saving time.
	RoughLocalTimes bool
	// FloatProducts lets a query round a product of decimals from a float64, if it has more than 9 places.
	FloatProducts bool
	// ZonedLocalText lets a query fail to format a timestamp without time zone that the pipeline's zone skips.
	ZonedLocalText bool

	late    *map[string]operator.LateCalls // see Graph.WithLateCalls; a pointer keeps Legacy comparable
	narrow  *[]string                      // see Graph.WithNarrowJoins
	windows *map[string]string             // see Graph.WithWindowOrder

	integers    *[]string // see Graph.WithIntegerQueries
	allIntegers bool      // that rule holds for every query
}

// WithLegacy returns the same pipeline under older rules, or nil if they change the state layout,
// the expressions and the columns of no operator.
func (g *Graph) WithLegacy(rules Legacy) *Graph {
	if g.withLegacy == nil || g.rules != (Legacy{late: g.rules.late, narrow: g.rules.narrow, integers: g.rules.integers, windows: g.rules.windows}) {
		return nil
	}
	rules.late = g.rules.late
	rules.narrow, rules.integers = g.rules.narrow, g.rules.integers
	rules.windows = g.rules.windows
	old, err := g.reparse(rules)
	sameState := func(a, b *Node) bool {
		return a.Op == nil || b.Op == nil ||
			a.Op.StateLayout.Equal(b.Op.StateLayout) && slices.Equal(a.Op.Notes, b.Op.Notes) && a.Schema.String() == b.Schema.String()
	}
	if err != nil || slices.EqualFunc(g.Nodes, old.Nodes, sameState) {
		return nil
	}
	return old
}

func (g *Graph) reparse(rules Legacy) (*Graph, error) {
	other, err := g.withLegacy(rules)
	if err != nil {
		return nil, err
	}
	other.withLegacy, other.rules = g.withLegacy, rules
	if rules.narrow != nil {
		narrowJoins(other, *rules.narrow)
	}
	return other, nil
}

// applyToExpression tells the verb that compiles an expression of the rules.
func (rules Legacy) applyToExpression(v *spec.Value) {
	v.FloatLists, v.FloatLiterals = rules.FloatLists, rules.FloatLiterals
	v.NoEmptyRow, v.UntriedArguments = rules.NoEmptyRow, rules.UntriedArguments
}

const debeziumFormat = "debezium"

// FormatZone returns the zone in which a source reads times that have none. It is UTC if the source
// has no such setting or no times.
func (n *Node) FormatZone(rules Legacy) *time.Location {
	v := n.Format.Config.Values["zone"]
	if v.Zone == nil || !hasTimes(n.Source.Schema) || rules.defaultsToUTC(n) {
		return time.UTC
	}
	return v.Zone
}

func hasTimes(s *columnar.Schema) bool {
	return slices.ContainsFunc(s.Columns, func(c columnar.Column) bool {
		return c.Type.Kind == columnar.Timestamp || c.Type.Kind == columnar.List && hasTimes(c.Type.Elem)
	})
}

func (rules Legacy) defaultsToUTC(n *Node) bool {
	return rules.DebeziumUTC && n.Format.Name == debeziumFormat && !n.Format.Config.Values["zone"].Set
}

// applyToFormat sets the defaults that a format had under the rules.
func (rules Legacy) applyToFormat(n *Node) {
	if v, ok := n.Format.Config.Values["zone"]; ok && rules.defaultsToUTC(n) {
		v.Zone = time.UTC
		n.Format.Config.Values["zone"] = v
	}
}

// nameKeyZones adds the zone to the state layout of operators that store a database's table by a
// key with a time. In another zone, updates and deletes would miss their rows. UTC goes unnamed,
// as in the second release.
func nameKeyZones(g *Graph) {
	for _, source := range g.Nodes {
		if source.Kind != Source || source.Format.Name != debeziumFormat {
			continue
		}
		isTime := func(name string) bool {
			i := source.Schema.Index(name)
			return i >= 0 && source.Schema.Columns[i].Type.Kind == columnar.Timestamp
		}
		zone := source.FormatZone(Legacy{}).String()
		if zone == "UTC" || !slices.ContainsFunc(source.tableKey, isTime) {
			continue
		}
		for _, n := range g.Nodes {
			if n.Kind == Operator && (n.Name == source.Name+tableSuffix || n.ReadsChanges(source)) {
				n.Op.StateLayout.KeyZones = append(n.Op.StateLayout.KeyZones, zone)
			}
		}
	}
}
