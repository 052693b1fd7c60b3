package copysource

import "slices"

// lineage relates the tables of a catalog to earlier records.
type lineage struct {
	byID, byPartition map[string]*record
	byName            map[tableName]*record

	ids   map[string]bool // of the catalog, like names
	names map[tableName]bool
}

func newLineage(recorded []*record, catalog []*Definition) *lineage {
	l := &lineage{byID: map[string]*record{}, byPartition: map[string]*record{}, byName: map[tableName]*record{}, ids: map[string]bool{}, names: map[tableName]bool{}}
	for _, r := range recorded {
		l.byID[r.Definition.ID], l.byName[r.name()] = r, r
		for _, id := range r.Definition.Partitions {
			l.byPartition[id] = r
		}
	}
	for _, d := range catalog {
		l.ids[d.ID], l.names[d.name()] = true, true
	}
	return l
}

// relatives returns the records of the tables whose values a table may have.
func (l *lineage) relatives(d *Definition) []*record {
	return slices.DeleteFunc([]*record{l.byID[d.ID], l.byName[d.name()], l.byPartition[d.ID]}, func(r *record) bool { return r == nil })
}

// predecessor returns the record whose copy a table continues, or nil. A copy stays with its name if it can, so that its
// indexes and grants survive a swap of tables or a restore, and renames form no cycle.
func (l *lineage) predecessor(d *Definition, restored bool) *record {
	switch self, namesake := l.byID[d.ID], l.byName[d.name()]; {
	case namesake != nil && (restored || !d.Unrenamed || l.ids[namesake.Definition.ID]):
		return namesake
	case self != nil && !l.names[self.name()]:
		return self
	}
	return nil
}
