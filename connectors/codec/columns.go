package codec

import "github.com/millrace/millrace/connectors/codec/internal/rows"

// columns holds a decoder's output. The formats below this package share it.
type columns = rows.Columns

var newColumns = rows.New
