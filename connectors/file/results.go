package file

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/millrace/millrace/internal/vfs"
)

// sampleBytes is how much of each end of an output is searched for rows.
const sampleBytes = 64 << 10

// EarlierResults implements connector.AppendingSink. An output does not name its writer, so any rows in the sink's
// form count: objects with one of its columns in JSON, and otherwise any text after the header.
func (s *sink) EarlierResults() (target, remedy string, err error) {
	info, err := os.Stat(s.path)
	if err != nil || !info.Mode().IsRegular() {
		return "", "", nil // openOutput explains it
	}
	f, err := vfs.OpenShared(s.path, os.O_RDONLY|openNow)
	if err != nil {
		return "", "", outage(openError(s.path, err))
	}
	text, err := textStart(f, sampleBytes+len(s.format.header))
	end := make([]byte, min(info.Size(), sampleBytes))
	readFull(f, end, info.Size()-int64(len(end))) // zeros are no rows
	if err = errors.Join(err, f.Close()); err != nil {
		return "", "", fmt.Errorf("read %s: %w", s.path, err)
	}
	var found bool
	switch {
	case s.format.name == "json" || s.format.name == "jsonl":
		found = slices.ContainsFunc(s.columns, func(column string) bool { return hasMember(text, column) || hasMember(end, column) })
	case len(s.format.header) > 0:
		found = bytes.ContainsRune(bytes.TrimSpace(text), '\n')
	default:
		found = len(bytes.TrimSpace(text)) > 0
	}
	if !found {
		return "", "", nil
	}
	return "file " + s.stated, "remove the file or move it away", nil
}

// hasMember reports whether JSON text, as the sink writes it, has a member of that name.
func hasMember(text []byte, name string) bool {
	var key bytes.Buffer
	e := json.NewEncoder(&key)
	e.SetEscapeHTML(false)
	_ = e.Encode(name) // a string cannot fail
	return bytes.Contains(text, append(bytes.TrimSpace(key.Bytes()), ':'))
}
