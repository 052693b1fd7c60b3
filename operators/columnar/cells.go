package columnar

import "sort"

// Cell locates a value in a batch.
type Cell struct{ Row, Column int32 }

// Cells is a set of cells, sorted by row and then by column.
type Cells []Cell

// Of returns the cells of one row.
func (c Cells) Of(row int32) Cells {
	from := sort.Search(len(c), func(i int) bool { return c[i].Row >= row })
	end := from
	for end < len(c) && c[end].Row == row {
		end++
	}
	return c[from:end]
}

// Gather returns the cells of a batch that consists of the given rows. It reuses the memory of into.
func (c Cells) Gather(into Cells, rows []int32) Cells {
	into = into[:0]
	if len(c) == 0 {
		return into
	}
	for j, i := range rows {
		for _, cell := range c.Of(i) {
			into = append(into, Cell{int32(j), cell.Column})
		}
	}
	return into
}
