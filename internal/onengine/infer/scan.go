package infer

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/logrange"
	"github.com/millrace/millrace/internal/notation"
	"github.com/millrace/millrace/log/client"
)

const (
	tailBytes = 4 << 10
	// sheetLines is a little more than the rows of Excel's largest sheet.
	sheetLines = 1_100_000
	// sheetBytes is the size beyond which plain files are searched only if their lines are long enough for a sheet.
	sheetBytes = 64 << 20
)

// Scanned returns a query's source after a search of its files for what no decoder reports: the totals and empty
// rows of a spreadsheet, and the encoding and the fields of logfmt in up to limit lines.
// The search ignores errors, which the query reports.
func (s *Source) Scanned(ctx context.Context, limit int64) (*Source, error) {
	s, err := s.recheckEncoding(ctx, limit)
	switch {
	case err != nil:
		return nil, err
	case s.logfmt && s.Partial():
		pairs := pairFinder{seen: map[string]notation.Set{}}
		s.sample.findLine(ctx, limit, pairs.add)
		s.sample.addLines(pairs.lines)
		return guessUntilFit(ctx, s.sample)
	case s.Format == "csv" && !s.Whole && s.sample.seemsSpreadsheet(ctx):
		s.sample.checkRows = math.MaxInt // only a pass over the whole file can confirm totals
		return guessChecked(ctx, s.sample)
	}
	return s, nil
}

// ScannedTopic is Scanned for a range of a topic, in which it looks only for the fields of logfmt.
func (s *Source) ScannedTopic(ctx context.Context, cl *client.Client, from, to logrange.Offsets, limit int64) (*Source, error) {
	if !s.logfmt || !s.Partial() {
		return s, nil
	}
	pairs := pairFinder{seen: map[string]notation.Set{}}
	reader := logrange.Reader{Client: cl, Options: client.FetcherOptions{Isolation: client.ReadCommitted, MaxWait: time.Millisecond}}
	err := reader.Read(ctx, from, to, func(_ client.TopicPartition, r *client.Records) error {
		limit--
		if limit < 0 || utf8.Valid(r.Value) && pairs.add(strings.TrimRight(string(r.Value), "\r\n")) {
			return errSampleFull
		}
		return nil
	})
	if err != nil && !errors.Is(err, errSampleFull) {
		return nil, err
	}
	next := s.Refit(pairs.lines)
	if next == nil {
		return s, nil
	}
	next.Time, next.maxAhead = s.Time, s.maxAhead // as checked on records in their order
	return next, nil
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
	lineBytes := int64(len(slices.Concat(in.files()...))/len(in.records) + 1)
	fitsSheet := size <= max(sheetBytes, 2*lineBytes*sheetLines) // later lines can be longer
	return (packed || fitsSheet) && in.findLine(ctx, sheetLines, closes)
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

// pairFinder keeps a line of logfmt for each key, and for each notation of its values.
type pairFinder struct {
	seen  map[string]notation.Set
	lines [][]byte
}

// add looks at a line, and reports whether there are too many keys to continue.
func (f *pairFinder) add(line string) (full bool) {
	unseen := false
	for key, value := range logfmtPairs(line) {
		if set := notation.Of([]byte(value)) | notation.Member; !set.Within(f.seen[key]) {
			f.seen[strings.Clone(key)] |= set
			unseen = true
		}
	}
	if unseen {
		f.lines = append(f.lines, []byte(line))
	}
	return len(f.seen) > maxColumns
}

// findLine reports whether one of about limit first lines matches. match must not retain the line.
func (in *sample) findLine(ctx context.Context, limit int64, match func(line string) bool) (found bool) {
	_, _ = readNode(ctx, in.linesNode(), "UTC", nil, func(_ connectors.Split, r *connectors.Read) bool {
		for row := 0; row < r.Batch.Rows && !found; row++ {
			found = match(r.Batch.Cols[0].ValueStr(row))
		}
		limit -= int64(r.Batch.Rows)
		return !found && limit > 0
	})
	return found
}
