package sql

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/translate"
)

// A product of decimals with many places is a float64. If a later part rounds such a column, the column travels with
// [translate.Pieces] more columns that hold its digits. Other queries have no pieces.

// pieceSpacing lies above every number that the binder gives to a column.
const pieceSpacing = 1 << 28

// pieceOf returns the number of the column that holds a piece of another. Wanting piece 0 means wanting all.
// The numbers begin so high that no piece is taken for the piece of another piece.
func pieceOf(id, index int) int { return id + (translate.Pieces+index)*pieceSpacing }

// ownerOf returns the column to which a flag or a piece belongs. Any other column is its own owner.
func ownerOf(id int) int { return max(id, flagOf(id)) % pieceSpacing }

// needs returns the columns in some expressions, and the pieces of the columns that they round.
func needs(list ...*expr) columns {
	c := reads(list...)
	for _, x := range list {
		walk(x, func(x *expr) {
			if translate.Rounds(x) && x.Args != nil {
				c.wantPieces(x.Args[0])
			}
		})
	}
	return c
}

// wantPieces adds the pieces of the columns in x.
func (c columns) wantPieces(x *expr) {
	for id := range reads(x) {
		c[pieceOf(id, 0)] = true
	}
}

// needs returns what the definitions need to compute their values, and the wanted pieces of those.
func (ds definitions) needs(wanted columns) columns {
	c := needs(ds.values()...)
	for _, d := range ds {
		if wanted[pieceOf(d.id, 0)] {
			c.wantPieces(d.value)
		}
	}
	return c
}

// pieceNames returns the columns that hold the pieces of another, or nil.
func (r *rows) pieceNames(id int) (names []string) {
	for i := range translate.Pieces {
		if c, ok := r.columns[pieceOf(id, i)]; ok {
			names = append(names, c.name)
		}
	}
	return names
}

// piecesOf returns the definitions of the pieces of a value, or nil unless they are wanted and the value is wide.
func (e *emitter) piecesOf(r *rows, d definition, wanted columns) (pieces definitions) {
	if !wanted[pieceOf(d.id, 0)] {
		return nil
	}
	if _, wide := e.env(r).IsExact(d.value); wide {
		for i := range translate.Pieces {
			pieces = append(pieces, definition{pieceOf(d.id, i), translate.Piece(d.value, i)})
		}
	}
	return pieces
}

// withPieces returns calls of aggregate functions, followed by the calls that compute their wanted pieces.
func (e *emitter) withPieces(r *rows, calls definitions, wanted columns) definitions {
	all := slices.Clone(calls)
	for _, d := range calls {
		name, known := map[string]string{"sum": "sum", "min": "min_by", "max": "max_by"}[d.value.Text]
		if !known || len(d.value.Args) != 1 || d.value.Distinct {
			continue
		}
		for _, piece := range e.piecesOf(r, definition{d.id, d.value.Args[0]}, wanted) {
			x := *d.value
			x.Text, x.Args = name, []*expr{piece.value}
			if name != "sum" {
				x.Args = append(x.Args, d.value.Args[0])
			}
			all = append(all, definition{piece.id, &x})
		}
	}
	return all
}

// unitedPieces returns each piece of a value of each input, or nil unless one value is wide and all are exact.
func (e *emitter) unitedPieces(inputs []*rows, values []*expr) (pieces [][]*expr) {
	anyWide := false
	for i, x := range values {
		exact, wide := e.env(inputs[i]).IsExact(x)
		if !exact {
			return nil
		}
		anyWide = anyWide || wide
	}
	for i := 0; anyWide && i < translate.Pieces; i++ {
		pieces = append(pieces, each(values, func(x *expr) *expr { return translate.Piece(x, i) }))
	}
	return pieces
}
