package copysource

import "slices"

// lineage relates the tables of a catalog to earlier records.
type lineage struct {
	recorded          []*record
	byID, byPartition map[string]*record
	byName            map[tableName]*record

	ids   map[string]bool // of the catalog, like names
	names map[tableName]bool
}

func newLineage(recorded []*record, catalog []*Definition) *lineage {
	l := &lineage{recorded: recorded, byID: map[string]*record{}, byPartition: map[string]*record{}, byName: map[tableName]*record{}, ids: map[string]bool{}, names: map[tableName]bool{}}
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

// relatives returns the records of the tables whose values a table may have. A new, untracked one may be any
// that is gone and had its columns.
func (l *lineage) relatives(d *Definition) []*record {
	all := slices.DeleteFunc([]*record{l.byID[d.ID], l.byName[d.name()], l.byPartition[d.ID]}, func(r *record) bool { return r == nil })
	if len(all) > 0 || !d.Untracked {
		return all
	}
	for _, r := range l.recorded {
		lacks := func(c Column) bool { return r.ExcludedAs[c.Copy.ID] == "" && d.Named(c.Copy.Name) == nil }
		if !l.ids[r.Definition.ID] && !slices.ContainsFunc(r.Definition.Columns, lacks) {
			all = append(all, r)
		}
	}
	return all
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
