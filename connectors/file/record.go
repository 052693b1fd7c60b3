package file

import (
	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/lake"
	"github.com/millrace/millrace/operators/columnar"
)

// recordParts lists the metadata that a pipeline can read for each row.
var recordParts = []connectors.Part{
	{Name: lake.PathPart, Type: columnar.Type{Kind: columnar.String},
		Doc: "the file's path, relative if the source's is; for a rotated file, its original path. `split(path, \"/\")[-1]` is its name"},
	{Name: lake.LinePart, Type: columnar.Type{Kind: columnar.Int64}, Doc: "the number of the line in which the row begins, or of the row in a Parquet or Avro file, from 1"},
}
