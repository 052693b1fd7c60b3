package ask

import (
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/internal/query/infer"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/query/versioned"
	"github.com/millrace/millrace/operators/columnar"
)

// lacking counts the rows of a sink that have no value for a column, because an earlier version wrote them.
//
// A query begins with the sink's own types, since a refresh has usually replaced such rows. If some are left in a
// column that cannot be null, it begins again with a type that can. Retractions count down, so at the end of a
// table the numbers are those of its last rows.
type lacking struct {
	columns           []*lackingColumn // those that the query uses
	partition, offset string           // the columns with a record's place; "" if no version is known to lack or redefine any
	versions          []versioned.Version
}

type lackingColumn struct {
	columnar.Column
	inVersions bool // a version is known to lack it
	rows       atomic.Int64
	redefined  bool         // a version has computed it in another way
	former     atomic.Int64 // the rows that have such a value
}

// planLacking sets p.lacking, and the steps that give the rows the types of s. A row outside the query's range
// does not count, unless it lacks the time itself.
func (p *Plan) planLacking(s *infer.Source, versions []versioned.Version, in *question.Input) {
	l := &lacking{versions: versions}
	var ofTime, others []*lackingColumn
	timed := p.q.From+p.q.To+p.q.Window != ""
	for _, c := range s.Columns {
		name := c.Name()
		dates := timed && (p.q.Time == "" && name == p.sink().Time || Query{Time: p.q.Time}.Mentions(name))
		if !p.mayLack(c) || !p.names(name) && !p.namesObjectOf(c) && !dates {
			continue
		}
		used := &lackingColumn{Column: columnar.Column{Name: name, Type: c.Type}}
		used.inVersions = slices.ContainsFunc(versions, func(v versioned.Version) bool { return slices.Contains(v.Lacks, name) })
		used.redefined = slices.ContainsFunc(versions, func(v versioned.Version) bool { return p.sink().Redefines(name, v.Encoding) })
		if used.inVersions || used.redefined {
			l.partition, l.offset = p.recordPart(s, in, "partition"), p.recordPart(s, in, "offset")
		}
		// Nothing replaces the rows of a stream, and one that is followed cannot begin again.
		if slices.Contains(p.nullable, name) || used.inVersions && (s.Key == nil || p.env.Follow) {
			used.Type.Nullable = true
		}
		if dates {
			ofTime = append(ofTime, used)
		} else {
			others = append(others, used)
		}
	}
	in.NarrowTime, in.NarrowRest = l.narrowing(ofTime), l.narrowing(others)
	l.columns, p.lacking = slices.Concat(ofTime, others), l
}

// narrowing returns the step for some columns, or nil if there are none.
func (l *lacking) narrowing(columns []*lackingColumn) *question.Sieve {
	if columns == nil {
		return nil
	}
	n := &question.Sieve{}
	n.Select = func(b *columnar.Batch, spare []int32) []int32 {
		l.count(columns, b)
		kept := *b // without nulls it stays as it is, so that its readers need no selection
		for _, name := range n.Required {
			if values := b.Cols[b.Schema.Index(name)]; values.NullN() > 0 {
				all := slices.AppendSeq(spare, kept.Selected())
				kept.Sel = slices.DeleteFunc(all, func(row int32) bool { return values.IsNull(int(row)) })
			}
		}
		return kept.Sel
	}
	for _, c := range columns {
		n.Columns = append(n.Columns, c.Name)
		if !c.Type.Nullable {
			n.Required = append(n.Required, c.Name)
		}
	}
	if l.offset != "" {
		n.Columns = append(n.Columns, l.partition, l.offset)
	}
	return n
}

// namesObjectOf reports whether the query may use the object that has a column as its member.
func (p *Plan) namesObjectOf(c *infer.Column) bool { return len(c.Path) > 1 && p.mentions(c.Path[0]) }

// count counts the rows of b that lack a value, or have a former one.
func (l *lacking) count(columns []*lackingColumn, b *columnar.Batch) {
	for _, c := range columns {
		values := b.Cols[b.Schema.Index(c.Name)]
		if c.redefined {
			versionOf, present := l.versionsOf(b), l.versions[len(l.versions)-1]
			c.former.Add(netRows(b, func(row int32) bool {
				return values.IsValid(int(row)) && present.Redefines(c.Name, versionOf(row).Encoding)
			}))
		}
		switch {
		case values.NullN() == 0:
		case !c.Type.Nullable:
			c.rows.Add(netRows(b, func(row int32) bool { return values.IsNull(int(row)) }))
		case c.inVersions: // any other null is one that the sink would also write now
			versionOf := l.versionsOf(b)
			c.rows.Add(netRows(b, func(row int32) bool {
				return values.IsNull(int(row)) && slices.Contains(versionOf(row).Lacks, c.Name)
			}))
		}
	}
}

// netRows counts the rows of b that pass a test. A retraction counts down.
func netRows(b *columnar.Batch, test func(row int32) bool) (rows int64) {
	for row := range b.Selected() {
		switch {
		case !test(row):
		case b.Back != nil && b.Back[row]:
			rows--
		default:
			rows++
		}
	}
	return rows
}

// versionsOf returns a function that finds the version of a row of b.
func (l *lacking) versionsOf(b *columnar.Batch) func(row int32) *versioned.Version {
	partitions, offsets := columnar.Int64s(b.Cols[b.Schema.Index(l.partition)]), columnar.Int64s(b.Cols[b.Schema.Index(l.offset)])
	return func(row int32) *versioned.Version {
		i := slices.IndexFunc(l.versions, func(v versioned.Version) bool { return offsets[row] < v.End(int32(partitions[row])) })
		return &l.versions[i]
	}
}

// needsNulls ends a run whose plan must be built again. The user gets its error if a part of the answer is already out.
type needsNulls struct{ error }

// checkLacking returns needsNulls if rows have so far lacked a column whose type rules that out.
func (r *run) checkLacking() error {
	if r.env.Follow { // it has no end at which to give its notes
		r.noteLacking()
	}
	for _, in := range r.readers {
		if err := in.checkOwnLacking(); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) checkOwnLacking() error {
	if r.lacking == nil {
		return nil
	}
	var changed []string
	for _, c := range r.lacking.columns {
		if c.rows.Load() > 0 && !c.Type.Nullable {
			r.nullable = append(r.nullable, c.Name)
			changed = append(changed, c.Name+": "+c.Type.Declaration()+"|null")
		}
	}
	if changed == nil {
		return nil
	}
	return needsNulls{question.Errorf(question.BadRow, "older records of %s lack values; ask again with %s", r.q.Source, r.spellTypes(changed...))}
}

// noteLacking names the columns in which rows have lacked a value, or had a former one. A query that ends calls it once,
// after it has read, so that the order of the notes does not depend on the order of the batches.
func (r *run) noteLacking() {
	for _, in := range r.readers {
		if in.lacking == nil {
			continue
		}
		for _, c := range in.lacking.columns {
			if c.former.Load() > 0 {
				in.note(fmt.Sprintf(incomplete+"%s was computed in another way before an edit, and the rows that have not been written again have those values", c.Name))
			}
			if c.Type.Nullable && c.rows.Load() > 0 || slices.Contains(in.nullable, c.Name) {
				in.note(fmt.Sprintf("older records lack %s, so it is null in the rows that have not been written again", c.Name))
			}
		}
	}
}
