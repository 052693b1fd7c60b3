package file

import (
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/lake"
	"github.com/millrace/millrace/operators/columnar"
)

// The metadata that a pipeline can read for each row.
const (
	pathPart = lake.PathPart
	linePart = lake.LinePart
)

var recordParts = []connectors.Part{
	{Name: pathPart, Type: columnar.Type{Kind: columnar.String},
		Doc: "the file's path, relative if the source's is; for a rotated file, its original path. `split(path, \"/\")[-1]` is its name"},
	{Name: linePart, Type: columnar.Type{Kind: columnar.Int64}, Doc: "the number of the line in which the row begins, or of the row in a Parquet or Avro file, from 1"},
}

// parts builds the metadata columns listed in Env.Record.
type parts struct {
	names  []string
	path   *columnar.Constant
	arrays []arrow.Array
}

func newParts(names []string, path string) parts {
	path = strings.ToValidUTF8(path, "\uFFFD") // file names can be arbitrary bytes
	return parts{names: names, arrays: make([]arrow.Array, len(names)),
		path: columnar.NewConstant(columnar.Type{Kind: columnar.String}, func(b *columnar.Buffer) { b.AppendString(path) })}
}

func (p parts) result(lines []int64) []arrow.Array {
	for i, name := range p.names {
		if name == pathPart {
			p.arrays[i] = p.path.Array(len(lines))
		} else {
			p.arrays[i] = columnar.Integers(columnar.Type{Kind: columnar.Int64}, lines)
		}
	}
	return p.arrays
}
