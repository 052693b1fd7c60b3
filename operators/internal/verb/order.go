package verb

import (
	"cmp"
	"errors"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// Order is the `order` list, planned.
type Order struct {
	Programs         []*expr.Program
	Desc, NullsFirst []bool
	Layout           []statelayout.Order // without zones
	Notes            []operators.Note
}

// Order reads a list of sort expressions over the first input.
func (r *Reader) Order(field string) *Order {
	o := &Order{}
	for _, v := range r.Get(field).Names {
		r.Add(o.add(v, r.Schema))
	}
	return o
}

func (o *Order) add(v spec.Value, schema *columnar.Schema) error {
	text := strings.TrimSpace(v.Text)
	bare, nullsFirst := strings.CutSuffix(text, " nulls first")
	if !nullsFirst {
		text = strings.TrimSuffix(text, " nulls last")
		bare = text
	}
	bare, desc := strings.CutSuffix(strings.TrimSpace(bare), " desc")
	if !desc {
		bare = strings.TrimSuffix(bare, " asc")
	}
	p, err := Compile(v, bare, 0, schema, columnar.Invalid)
	if err != nil {
		if e, ok := errors.AsType[*spec.Error](err); ok && e.Rule == "syntax" {
			e.Hint = cmp.Or(e.Hint, orderHint(text))
		}
		return err
	}
	if p.Type().Kind == columnar.JSON {
		return spec.Errorf(v.Pos, "type-mismatch", "cannot order by json; extract a value, for instance with float(...)")
	}
	if p.Type().Kind == columnar.List {
		return spec.Errorf(v.Pos, "type-mismatch", "cannot order by a list; extract a value, for instance with len(...)")
	}
	o.Programs = append(o.Programs, p)
	o.Desc = append(o.Desc, desc)
	o.NullsFirst = append(o.NullsFirst, nullsFirst)
	o.Layout = append(o.Layout, statelayout.Order{Text: Unspaced(text)})
	o.Notes = append(o.Notes, Note("order", p))
	return nil
}

// orderHint returns what to write for an entry of `order` that ends as only SQL allows, or "".
func orderHint(text string) string {
	switch text = strings.ToLower(text); {
	case strings.Contains(text, " nulls "):
		return "write the words in lower case, and in this order: x desc nulls first"
	case strings.HasSuffix(text, " desc"), strings.HasSuffix(text, " asc"):
		return "end with one asc or desc, in lower case"
	}
	return ""
}

// Sorter returns a Sorter for one operator instance.
func (o *Order) Sorter() *Sorter {
	return &Sorter{order: o, keys: make([]columnar.Keys, len(o.Desc))}
}

// Sorter encodes the values of `order` as bytewise sort keys.
type Sorter struct {
	order   *Order
	encoder columnar.KeyEncoder
	keys    []columnar.Keys // by expression
	out     columnar.Keys
}

// Encode returns the sort keys of the ascending rows sel. Only Off and Data are set; they
// are valid until the next call.
func (s *Sorter) Encode(cols []arrow.Array, rows int, sel []int32) *columnar.Keys {
	b := &columnar.Batch{Cols: cols, Rows: rows, Sel: sel}
	for c := range s.keys {
		s.encoder.Encode(b, []int{c}, 1, &s.keys[c])
	}
	off, data := s.out.Off[:0], s.out.Data[:0]
	for _, i := range sel {
		for len(off) <= int(i) {
			off = append(off, int32(len(data)))
		}
		for c := range s.keys {
			from := len(data)
			data = append(data, s.keys[c].Key(i)...)
			switch null := data[from] == 0; {
			case null && !s.order.NullsFirst[c]:
				data[from] = 0xff
			case !null && s.order.Desc[c]:
				for j := from; j < len(data); j++ {
					data[j] = ^data[j]
				}
			}
		}
	}
	for len(off) <= rows {
		off = append(off, int32(len(data)))
	}
	s.out.Off, s.out.Data = off, data
	return &s.out
}
