package connector

import (
	"errors"
	"io"

	"github.com/millrace/millrace/connectors"
)

// SplitEnded reports whether an error of Reader.Read means that the split has ended. A connection that the
// other side closes fails with io.EOF too, and taking that for the end would drop the remaining rows.
func SplitEnded(err error) bool {
	return errors.Is(err, io.EOF) && !errors.Is(err, connectors.ErrTransient)
}
