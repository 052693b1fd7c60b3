package file

import (
	"bytes"
	"errors"
	"io"

	"github.com/millrace/millrace/internal/text/bom"
)

// emptiedAdvice says how to get what an empty file does not give.
const emptiedAdvice = "restore it; for a table without rows, write only the header (CSV) or [] (JSON), or a row that matches nothing; remove an empty file from a pattern"

// refuseEmptied reports whether a scan must not take place because a file has no text. A failed
// export leaves such a file, and reading it would delete its rows. Among other files of a
// pattern, one that is not known to have had text is read as empty: exports in parts have those.
func (r *tableReader) refuseEmptied(now listing) bool {
	filled := map[string]bool{}
	for _, path := range now.paths {
		if !isBlank(path) {
			filled[path] = true
		}
	}
	for _, path := range now.paths {
		if !filled[path] && r.scans.Position != nil && (len(filled) == 0 || r.filled[path]) {
			r.files.logger.Warn("keeping the current table because its file is empty: "+emptiedAdvice, "file", path)
			return true
		}
	}
	for _, path := range now.paths {
		if !filled[path] {
			r.files.logger.Warn("a file of the table is empty, so the table has no rows from it", "file", path)
		}
	}
	r.filled = filled
	return false
}

// isBlank reports whether a file holds at most a byte order mark and a little white space, in
// UTF-8 or UTF-16.
func isBlank(path string) bool {
	in, err := openInput(path)
	if err != nil {
		return false // the scan reports it
	}
	defer in.Close()
	text := make([]byte, headBytes)
	n, err := io.ReadFull(io.NewSectionReader(in, 0, headBytes), text)
	ended := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	text = bom.Decode(text[:n])
	return ended && len(bytes.Trim(text, " \t\r\n\x00")) == 0
}
