package builtin

import (
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/verb"
)

// ScanTable implements operators.TableScanner.
func (l *latest) ScanTable(out operators.Output) error {
	rows := l.state.At(0)
	l.out.trace = nil
	for _, s := range rows.Slots(nil) {
		if rows.Words()[s+latestKind] != holdsRow {
			continue
		}
		if err := l.out.reserve(1, out); err != nil {
			return err
		}
		l.key = rows.Key(l.key[:0], s)
		if err := l.emit(rows, s, false); err != nil {
			return err
		}
	}
	return l.out.flush(out)
}

// ScanTable implements operators.TableScanner. A result that has failed is no row of the table.
func (t *totals) ScanTable(out operators.Output) error {
	t.state.at(0, &t.part.Groups)
	table := t.part.Table
	t.out.trace = nil
	for groups := range slices.Chunk(table.Slots(nil), verb.ResultBatch) {
		t.now.reset()
		for _, s := range groups {
			t.now.add(s, s)
		}
		if err := t.now.compute(table, table, t.accs); err != nil {
			return err
		}
		at := 0
		for _, s := range groups {
			t.out.copy(&t.now, t.now.next(&at, s), false)
		}
		if err := t.out.flush(out); err != nil {
			return err
		}
	}
	return nil
}

// ScanTable implements operators.TableScanner.
func (l *topTable) ScanTable(out operators.Output) error {
	l.state.at(0, &l.part.Groups)
	groups := l.part.Table
	l.out.trace = nil
	for _, s := range groups.Slots(nil) {
		if err := l.emit(nil, groups.Blob(s, 0), out); err != nil {
			return err
		}
	}
	return l.out.flush(out)
}

// ScanTable implements operators.TableScanner.
func (j *tablesJoin) ScanTable(out operators.Output) error {
	many, single := j.tables[j.many].At(0), j.tables[1-j.many].At(0)
	j.out.trace = nil
	var key []byte
	for _, s := range many.Slots(nil) {
		var match partner
		key = many.Key(key[:0], s)
		if at, ok := single.Find(many.Partition(s), key[:many.Words()[s]]); ok {
			match.is = single.Blob(at, 0)
		}
		if err := j.emit(nil, many.Blob(s, 0), match, out); err != nil {
			return err
		}
	}
	if !j.full {
		return j.out.flush(out)
	}
	for _, s := range single.Slots(nil) {
		key = single.Key(key[:0], s)
		if _, matched := many.FirstUnder(single.Partition(s), key); matched {
			continue
		}
		if err := j.emit(nil, nil, partner{is: single.Blob(s, 0)}, out); err != nil {
			return err
		}
	}
	return j.out.flush(out)
}
