package plan

import (
	"cmp"

	"github.com/millrace/millrace/dsl"
)

// rowsPerCall sizes the batches on their way to an operator that calls a service: it is the number of rows for each
// concurrent call. A barrier waits for the rows before it, and so for this many consecutive calls: 6 s, if each takes
// 100 ms.
const rowsPerCall = 64

// RowsInFlight returns how many rows should be on their way from a node at a time. It returns 0, for no limit, unless an
// operator downstream calls a service.
func (p *Plan) RowsInFlight(from *dsl.Node) (rows int) {
	for n := range DownstreamOf(p.Graph, from) {
		if n.Kind == dsl.Operator && n.Op.Calls > 0 {
			rows = min(cmp.Or(rows, rowsPerCall*n.Op.Calls), rowsPerCall*n.Op.Calls)
		}
	}
	return rows
}
