package infer

import (
	"bytes"
	"context"
	"io"
	"math"
	"os"
	"path/filepath"
	"regexp"

	"github.com/millrace/millrace/connectors"
)

const (
	tailBytes = 4 << 10
	// sheetLines is a little more than the rows of Excel's largest sheet.
	sheetLines = 1_100_000
)

// closingLine matches a line that may hold totals, or is an empty row.
var closingLine = regexp.MustCompile(`(?im)(^|[,;|\t])[" ]*` + totalWord + `[" :]*[,;|\t]|^[,;|\t]+\r?$`)

// WithAllTotals returns a query's source checked to its end, if a file ends like a spreadsheet, and otherwise s.
// Only a pass over the whole file can confirm totals.
func (s *Source) WithAllTotals(ctx context.Context) (*Source, error) {
	if s.Format != "csv" || s.Whole || !s.sample.endsLikeSpreadsheet(ctx) {
		return s, nil
	}
	s.sample.checkRows = math.MaxInt
	return guessChecked(ctx, s.sample)
}

// endsLikeSpreadsheet ignores errors, which the query reports.
func (in *sample) endsLikeSpreadsheet(ctx context.Context) bool {
	paths, _ := filepath.Glob(in.path)
	mustRead := len(paths) == 0
	for _, path := range paths {
		tail := tailOf(path)
		_, lines, _ := bytes.Cut(tail, []byte("\n"))
		if bytes.ContainsFunc(tail, func(r rune) bool { return r < '\t' }) {
			mustRead = true
		} else if closingLine.Match(lines) {
			return true
		}
	}
	return mustRead && in.readsClosingLine(ctx)
}

func tailOf(path string) []byte {
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close()
	_, _ = f.Seek(-tailBytes, io.SeekEnd) // a shorter file is read whole
	tail, _ := io.ReadAll(io.LimitReader(f, tailBytes))
	return tail
}

// readsClosingLine is for files that are remote, compressed or in UTF-16. It reads as far as a sheet can go, and
// looks at the end of each batch, since any can be a file's last.
func (in *sample) readsClosingLine(ctx context.Context) (found bool) {
	read := 0
	_, _ = readNode(ctx, in.linesNode(), "UTC", nil, func(_ connectors.Split, r *connectors.Read) bool {
		for row := max(r.Batch.Rows-maxTitles, 0); row < r.Batch.Rows && !found; row++ {
			found = closingLine.MatchString(r.Batch.Cols[0].ValueStr(row))
		}
		read += r.Batch.Rows
		return !found && read < sheetLines
	})
	return found
}
