package queries

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"mime"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf16"
)

const (
	// NotesHeader has the notes of an answer that consists only of rows.
	NotesHeader = "Millrace-Notes"
	// maxNotesBytes keeps all headers within the 4 KiB that a proxy may allow.
	maxNotesBytes = 3000
	// SendTimeout lets the largest answer pass at 4 Mbit/s.
	SendTimeout = 5 * time.Minute
)

// contentTypes has the formats, by what follows /v1/query in their route.
var contentTypes = map[string]string{
	"":          "application/json",
	"/pipeline": "application/json",
	"/chart":    "application/json",
	".json":     "application/json",
	".csv":      "text/csv; charset=utf-8",
	".parquet":  "application/vnd.apache.parquet",
}

// serve runs a query and sends its answer. If it returns an error, it has sent nothing.
func (r *Runner) serve(ctx context.Context, w http.ResponseWriter, q *query) error {
	setDeadline(w, r.Limits.Timeout+SendTimeout)
	a, err := r.answer(ctx, q)
	if err != nil {
		return err
	}
	defer a.Close()
	ctx, cancel := r.untilClosed(ctx)
	defer cancel()
	q.describe(w.Header())
	if age := q.arrived.Sub(a.began); age > 0 {
		w.Header().Set("Age", strconv.Itoa(int(age.Seconds())))
	}
	w.Header().Set("Content-Length", strconv.FormatInt(a.size, 10)) // by which a reader notices a broken download
	if len(a.Notes) > 0 {
		w.Header().Set(NotesHeader, encodeNotes(a.Notes))
	}
	setDeadline(w, SendTimeout)
	interrupted := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		setDeadline(w, 0)
		close(interrupted)
	})
	_, _ = io.Copy(w, a)
	if !stop() {
		<-interrupted // w is valid only until the handler returns
	}
	return nil
}

// describe sets the headers that do not depend on the answer.
func (q *query) describe(h http.Header) {
	h.Set("Content-Type", contentTypes[q.job.Extension])
	h.Set("Accept-Ranges", "none") // each range would come from another run of the query
	if strings.HasPrefix(q.job.Extension, ".") {
		name := strings.ReplaceAll(cmp.Or(q.job.Query.Source, "query"), ":", "-") + q.job.Extension
		h.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name}))
	}
}

// setDeadline replaces the HTTP server's deadline for writing.
func setDeadline(w http.ResponseWriter, after time.Duration) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(after))
}

// encodeNotes returns a JSON array in ASCII, since clients disagree on the encoding of other bytes in a header.
func encodeNotes(notes []string) string {
	text := []byte{'['}
	for i, note := range notes {
		if i > 0 {
			text = append(text, ',')
		}
		start := len(text)
		quoted, _ := json.Marshal(note)
		for _, unit := range utf16.Encode([]rune(string(quoted))) {
			if unit < unicode.MaxASCII {
				text = append(text, byte(unit))
			} else {
				text = fmt.Appendf(text, `\u%04x`, unit)
			}
		}
		if len(text) > maxNotesBytes {
			return fmt.Sprintf(`%s"%d more: /v1/query has all notes"]`, text[:start], len(notes)-i)
		}
	}
	return string(text) + "]"
}
