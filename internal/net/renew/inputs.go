package renew

import (
	"bytes"
	"fmt"
	"io"
	"os"
)

// Inputs records what one load of a Value has read.
type Inputs struct {
	// Renewal is false for the first load.
	Renewal bool

	changed []func() bool
	pipes   map[string][]byte // by path, what the first load has read from anything but a regular file
}

// File returns a file's content, or its first limit+1 bytes.
func (in *Inputs) File(path string, limit int64) ([]byte, error) {
	if text, ok := in.pipes[path]; ok {
		return text, nil
	}
	if !in.Renewal && isSpecial(path) {
		text, err := read(path, limit)
		in.pipes[path] = text
		return text, err
	}
	text, err := readRegular(path, limit)
	in.changed = append(in.changed, func() bool {
		now, errNow := readRegular(path, limit)
		return (errNow == nil) != (err == nil) || !bytes.Equal(now, text)
	})
	return text, err
}

// Watch returns the result of get, and makes it an input.
func Watch[T comparable](in *Inputs, get func() T) T {
	seen := get()
	WatchFrom(in, seen, get)
	return seen
}

// WatchFrom is Watch for a load that uses an earlier result of get.
func WatchFrom[T comparable](in *Inputs, seen T, get func() T) {
	in.changed = append(in.changed, func() bool { return get() != seen })
}

func isSpecial(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.Mode().IsRegular()
}

// readRegular opens no pipe, which would wait for a writer.
func readRegular(path string, limit int64) ([]byte, error) {
	if isSpecial(path) {
		return nil, fmt.Errorf("%s is no longer a regular file", path)
	}
	return read(path, limit)
}

func read(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, limit+1))
}
