package queries

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"mime"
	"net/http"
	"os"
	"path/filepath"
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
	// sendTimeout lets the largest answer pass at 4 Mbit/s.
	sendTimeout = 5 * time.Minute
)

// contentTypes has the formats, by the extension of their route.
var contentTypes = map[string]string{
	"":         "application/json",
	".json":    "application/json",
	".csv":     "text/csv; charset=utf-8",
	".parquet": "application/vnd.apache.parquet",
}

// send sends the answer of a run. It needs no slot, so a slow reader delays nobody.
func (r *Runner) send(ctx context.Context, w http.ResponseWriter, q *query, from *run) error {
	var body io.Reader = bytes.NewReader(from.body)
	if from.dir != nil {
		f, err := os.Open(filepath.Join(from.dir.Path, answerFile))
		if err != nil {
			return r.problem(err)
		}
		defer f.Close()
		body = f
	}
	if !r.runs.beginDownload(from, r.Limits.UnsentBytes) {
		return busy("the limit of %d MiB for answers that are being downloaded is reached; try again", r.Limits.UnsentBytes>>20)
	}
	defer r.runs.endDownload(from)
	q.describe(w.Header())
	if age := q.arrived.Sub(from.began); age > 0 {
		w.Header().Set("Age", strconv.Itoa(int(age.Seconds())))
	}
	w.Header().Set("Content-Length", strconv.FormatInt(from.size, 10)) // by which a reader notices a broken download
	if len(from.notes) > 0 {
		w.Header().Set(NotesHeader, encodeNotes(from.notes))
	}
	setDeadline(w, sendTimeout)
	interrupted := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		setDeadline(w, 0)
		close(interrupted)
	})
	_, _ = io.Copy(w, body)
	if !stop() {
		<-interrupted // w is valid only until the handler returns
	}
	return nil
}

// describe sets the headers that do not depend on the answer.
func (q *query) describe(h http.Header) {
	h.Set("Content-Type", contentTypes[q.job.Extension])
	h.Set("Accept-Ranges", "none") // each range would come from another run of the query
	if q.job.Extension != "" {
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
