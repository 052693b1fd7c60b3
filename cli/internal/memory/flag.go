package memory

import (
	"errors"

	"github.com/millrace/millrace/internal/text/bytesize"
)

// minSize is the smallest budget for state.
const minSize = 1 << 20

// SizeFlag returns the function that parses --state-memory into size.
func SizeFlag(size *int64) func(string) error {
	return func(text string) (err error) {
		if *size, err = bytesize.Parse(text); err != nil || *size < minSize {
			return errors.New("it must be at least 1MiB, written like 64MiB or 2GiB")
		}
		return nil
	}
}
