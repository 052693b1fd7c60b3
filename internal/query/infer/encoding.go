package infer

import (
	"context"
	"sync"
	"unicode/utf8"

	"github.com/millrace/millrace/connectors"
)

// findEncoding assumes the most common legacy encoding if most lines beyond ASCII are not UTF-8.
func (in *sample) findEncoding() {
	var legacy, unicode int
	for _, r := range in.records {
		switch {
		case len(r.Value) == in.maxBytes: // cut, perhaps within a character
		case !utf8.Valid(r.Value):
			legacy++
		case utf8.RuneCount(r.Value) < len(r.Value):
			unicode++
		}
	}
	if legacy == 0 || in.encoding != "" {
		return
	}
	most := legacy > unicode
	if in.mostlyLegacy != nil {
		most = in.mostlyLegacy()
	}
	if most {
		in.encoding = "windows-1252"
	}
}

// recheckEncoding lets all lines decide the encoding, now or as soon as one is not UTF-8. Otherwise a stray byte
// in the sample would garble the letters of every other row.
func (s *Source) recheckEncoding(ctx context.Context, limit int64) (*Source, error) {
	if !s.Partial() || s.given("encoding") {
		return s, nil
	}
	in := s.sample
	in.mostlyLegacy = sync.OnceValue(func() bool { return isMostlyLegacy(ctx, in.path, limit) })
	if in.encoding == "" || in.mostlyLegacy() {
		return s, nil
	}
	in.encoding = ""
	return guessChecked(ctx, in)
}

// isMostlyLegacy reads about limit lines, or else up to the first that is not UTF-8. It leaves errors to the query.
func isMostlyLegacy(ctx context.Context, path string, limit int64) bool {
	var legacy, unicode int
	files := sample{path: path}
	_, _ = readNode(ctx, files.linesNode(), "UTC", nil, func(_ connectors.Split, r *connectors.Read) bool {
		for row := range r.Batch.Rows {
			if line := r.Batch.Cols[0].ValueStr(row); utf8.RuneCountInString(line) < len(line) {
				unicode++
			}
		}
		for _, e := range r.Errors {
			if !utf8.Valid(e.Raw) {
				legacy++
			}
		}
		limit -= int64(r.Batch.Rows + len(r.Errors))
		return limit > 0 || legacy == 0
	})
	return legacy > unicode
}
