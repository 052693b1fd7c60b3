package infer

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"os"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/glob"
	"github.com/millrace/millrace/internal/logrange"
	"github.com/millrace/millrace/internal/query/notation"
	"github.com/millrace/millrace/log/client"
)

const tailBytes = 4 << 10

// Scanned returns a query's source after a search of its files for what no decoder reports: the encoding and the
// fields of logfmt in up to limit lines. It also looks for totals at their ends, which saves the query a second start.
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
	case s.CanHaveTotals() && !s.Whole && s.sample.endsWithTotals():
		return s.CheckedWhole(ctx)
	}
	return s, nil
}

// CheckedWhole returns the source after a check of all its rows. Only that can confirm totals.
func (s *Source) CheckedWhole(ctx context.Context) (*Source, error) {
	in := *s.sample
	in.records = slices.Clip(in.records)
	in.checkRows = math.MaxInt
	return guessUntilFit(ctx, &in)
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

// endsWithTotals reports whether the last lines of some plain local file have the label of a total.
func (in *sample) endsWithTotals() bool {
	delimiter := in.dialect().delimiter
	separates := func(r rune) bool { return r == delimiter || r == '"' || r == '\r' || r == '\n' }
	paths := glob.Paths(in.path)
	return slices.ContainsFunc(paths, func(path string) bool {
		_, rows, _ := bytes.Cut(tailOf(path), []byte("\n")) // the first line is cut, or has the names
		return slices.ContainsFunc(bytes.FieldsFunc(rows, separates), notation.IsTotal)
	})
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
