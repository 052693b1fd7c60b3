package httpsource

import (
	"bufio"
	"bytes"
	"fmt"
	"strconv"
	"time"

	"github.com/millrace/millrace/internal/text/bom"
)

const (
	// maxFieldBytes limits an event's ID and type, which are stored with it and sent in a header.
	maxFieldBytes = 4 << 10
	// shownBytes is how much of an oversized event its error row has.
	shownBytes = 1 << 10
)

var defaultEventType = []byte("message")

// event is a block of lines that has data or an ID.
type event struct {
	data  []byte // nil: it only sets the ID
	kind  []byte
	id    []byte // the last one in the stream so far; nil if there was none
	fault error
}

// eventReader parses text/event-stream, as section 9.2.6 of the HTML standard defines it.
type eventReader struct {
	in      *bufio.Reader
	maxData int
	id      []byte        // may be set before the first call
	retry   time.Duration // how long to wait before a reconnect

	line    []byte
	begun   bool // the first line, which can have a byte order mark, was read
	afterCR bool // a LF would belong to the last line's end
}

// next returns the next event, which does not change later. An event that the stream's end cuts off is dropped.
func (r *eventReader) next() (event, error) {
	e, hasID := event{kind: defaultEventType, id: r.id}, false
	for {
		if err := r.readLine(); err != nil {
			return event{}, err
		}
		if len(r.line) > 0 {
			name, value, _ := bytes.Cut(r.line, []byte(":"))
			r.setField(&e, string(name), bytes.TrimPrefix(value, []byte(" ")))
			hasID = hasID || string(name) == "id"
			continue
		}
		r.id = e.id
		if e.data != nil || hasID {
			return e, nil
		}
		e = event{kind: defaultEventType, id: r.id}
	}
}

func (r *eventReader) setField(e *event, name string, value []byte) {
	switch {
	case name == "data":
		r.addData(e, value)
	case name == "retry":
		if ms, err := strconv.ParseUint(string(value), 10, 31); err == nil {
			r.retry = time.Duration(ms) * time.Millisecond
		}
	case name != "id" && name != "event": // a comment, or an unknown field
	case len(value) > maxFieldBytes:
		e.fault = fmt.Errorf("the event's ID or type has more than %d bytes", maxFieldBytes)
	case name == "event" && len(value) == 0:
		e.kind = defaultEventType
	case name == "event":
		e.kind = bytes.Clone(value)
	case !bytes.ContainsFunc(value, isControl): // the standard ignores NUL, and no header can hold the others
		e.id = append([]byte{}, value...)
	}
}

func (r *eventReader) addData(e *event, value []byte) {
	switch {
	case e.data == nil:
		e.data = append(make([]byte, 0, len(value)), value...)
	case e.fault == nil:
		e.data = append(append(e.data, '\n'), value...)
	}
	if len(e.data) > r.maxData {
		e.data, e.fault = bytes.Clone(e.data[:min(r.maxData, shownBytes)]), fmt.Errorf("the event has more than %d bytes", r.maxData)
	}
}

// readLine reads up to a CR, a LF or both, and keeps only enough of a long line to show that it is too long.
func (r *eventReader) readLine() error {
	limit := max(r.maxData, maxFieldBytes) + len(bom.Mark+"event: ") + 1
	for r.line = r.line[:0]; ; {
		if _, err := r.in.Peek(1); err != nil {
			return err
		}
		text, _ := r.in.Peek(r.in.Buffered())
		skip := 0
		if r.afterCR && text[0] == '\n' {
			skip, text = 1, text[1:]
		}
		n := lineLength(text)
		r.line = append(r.line, text[:min(n, limit-len(r.line))]...)
		ended := n < len(text)
		r.afterCR = ended && text[n] == '\r'
		_, _ = r.in.Discard(skip + min(n+1, len(text)))
		if ended {
			break
		}
	}
	if !r.begun {
		r.begun, r.line = true, bom.Trim(r.line)
	}
	return nil
}

// lineLength returns the index of the first CR or LF, or the length of text.
func lineLength(text []byte) int {
	if i := bytes.IndexAny(text, "\r\n"); i >= 0 {
		return i
	}
	return len(text)
}
