package infer

import (
	"bytes"
	"context"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/notation"
)

const (
	tailBytes = 4 << 10
	// sheetLines is a little more than the rows of Excel's largest sheet.
	sheetLines = 1_100_000
	// sheetBytes limits the plain files that are searched whole, which takes a tenth of a second or two.
	sheetBytes = 64 << 20
)

// Scanned returns a query's source after a search of its files for what no decoder reports: the totals and empty
// rows of a spreadsheet, and the fields of logfmt. The search ignores errors, which the query reports.
func (s *Source) Scanned(ctx context.Context) (*Source, error) {
	switch {
	case s.logfmt && s.Partial():
		s.sample.addUnseenPairs(ctx)
		return guessUntilFit(ctx, s.sample)
	case s.Format == "csv" && !s.Whole && s.sample.seemsSpreadsheet(ctx):
		s.sample.checkRows = math.MaxInt // only a pass over the whole file can confirm totals
		return guessChecked(ctx, s.sample)
	}
	return s, nil
}

func (in *sample) seemsSpreadsheet(ctx context.Context) bool {
	delimiter, head := string(in.dialect().delimiter), in.lines(maxTitles)
	closes := func(line string) bool {
		if strings.HasPrefix(line, delimiter) && strings.Trim(line, delimiter+" \r") == "" {
			return true
		}
		return hasTotalWord(line) && !slices.Contains(head, line) && // a column can be named total
			slices.ContainsFunc(strings.Split(strings.ReplaceAll(line, `"`, ""), delimiter), isGroupLabel)
	}
	paths, _ := filepath.Glob(in.path)
	var size int64
	packed := false // compressed, or in UTF-16
	for _, path := range paths {
		tail, end := tailOf(path)
		size += end
		if bytes.ContainsFunc(tail, func(r rune) bool { return r < '\t' }) {
			packed = true
		} else if slices.ContainsFunc(strings.Split(strings.ReplaceAll(string(tail), "\r", ""), "\n")[1:], closes) {
			return true
		}
	}
	return (packed || size <= sheetBytes) && in.findLine(ctx, sheetLines, closes)
}

func tailOf(path string) (tail []byte, size int64) {
	f, err := os.Open(path)
	if err != nil {
		return nil, 0
	}
	defer f.Close()
	start, _ := f.Seek(-tailBytes, io.SeekEnd) // a shorter file is read whole
	tail, _ = io.ReadAll(io.LimitReader(f, tailBytes))
	return tail, start + int64(len(tail))
}

// addUnseenPairs adds a line of logfmt to the sample for each key, and each notation of its values.
func (in *sample) addUnseenPairs(ctx context.Context) {
	seen := map[string]notation.Set{}
	in.findLine(ctx, checkRows, func(line string) bool {
		unseen := false
		for key, value := range logfmtPairs(line) {
			if set := notation.Of([]byte(value)) | notation.Member; !set.Within(seen[key]) {
				seen[strings.Clone(key)] |= set
				unseen = true
			}
		}
		if unseen {
			in.records = append(in.records, Record{Value: []byte(line)})
		}
		return len(seen) > maxColumns
	})
}

// findLine reports whether one of about limit first lines matches. match must not retain the line.
func (in *sample) findLine(ctx context.Context, limit int, match func(line string) bool) (found bool) {
	_, _ = readNode(ctx, in.linesNode(), "UTC", nil, func(_ connectors.Split, r *connectors.Read) bool {
		for row := 0; row < r.Batch.Rows && !found; row++ {
			found = match(r.Batch.Cols[0].ValueStr(row))
		}
		limit -= r.Batch.Rows
		return !found && limit > 0
	})
	return found
}
