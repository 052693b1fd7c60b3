package dsl

import (
	"slices"
	"time"

	"github.com/millrace/millrace/operators/columnar"
)

const debeziumFormat = "debezium"

// FormatZone returns the zone in which a source reads times that have none. It is UTC if the source
// has no such setting or no times.
func (n *Node) FormatZone() *time.Location {
	v := n.Format.Config.Values["zone"]
	if v.Zone == nil || !hasTimes(n.Source.Schema) {
		return time.UTC
	}
	return v.Zone
}

func hasTimes(s *columnar.Schema) bool {
	return slices.ContainsFunc(s.Columns, func(c columnar.Column) bool {
		return c.Type.Kind == columnar.Timestamp || c.Type.Kind == columnar.List && hasTimes(c.Type.Elem)
	})
}

// nameKeyZones adds the zone to the state layout of operators that store a database's table by a
// key with a time. In another zone, updates and deletes would miss their rows. UTC goes unnamed.
func nameKeyZones(g *Graph) {
	for _, source := range g.Nodes {
		if source.Kind != Source || source.Format.Name != debeziumFormat {
			continue
		}
		isTime := func(name string) bool {
			i := source.Schema.Index(name)
			return i >= 0 && source.Schema.Columns[i].Type.Kind == columnar.Timestamp
		}
		zone := source.FormatZone().String()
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
