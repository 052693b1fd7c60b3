package lake

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/connectors"
)

// tableReader reads all objects as one table, and again whenever the listing changes; see
// connectors.SourcePlan.Whole.
//
//  1. A reading takes effect only if the listing has not changed meanwhile.
//  2. Once there is a table, objects that are missing or unreadable leave it as it is.
//  3. The position is the fingerprint of the last complete reading, in place of an object's version.
type tableReader struct {
	objectReader
	endless bool
	next    []byte // the position; nil before the first complete reading
	done    string // the fingerprint of the last reading that was completed or refused
	due     time.Time
	atEnd   bool // as last reported
	warned  string

	reading     int64
	fingerprint string   // of the reading in progress; "" if there is none
	queue       []Object // its objects
}

func newTableReader(s *source, split connectors.Split, pos []byte, endless bool) *tableReader {
	r := &tableReader{objectReader: newObjectReader(s, split, position{}), endless: endless, next: slices.Clone(pos)}
	if at, err := parsePosition(pos); err == nil && at.name == "" {
		r.done = at.version
	}
	return r
}

// fingerprintOf is stored, so it does not depend on the order of reading.
func fingerprintOf(objects []Object) string {
	h := xxh3.New()
	for _, o := range slices.SortedFunc(slices.Values(objects), func(a, b Object) int { return strings.Compare(a.Key, b.Key) }) {
		_, _ = h.WriteString(o.Key + "\x00" + o.Version + "\x00")
	}
	return string(binary.BigEndian.AppendUint64(nil, h.Sum64()))
}

func (r *tableReader) step(ctx context.Context) (*connectors.Read, error) {
	got, err := r.advance(ctx)
	if err != nil && !r.keepsTable(ctx, err) {
		return nil, err
	}
	switch {
	case got != nil:
	case !r.endless:
		return nil, io.EOF
	case r.atEnd || r.next == nil:
		return nil, pause(ctx)
	default:
		got = &connectors.Read{AtEnd: true}
	}
	got.Next, r.atEnd = r.next, got.AtEnd
	return got, nil
}

// advance continues or begins a reading. It returns nil if there is nothing to read now.
func (r *tableReader) advance(ctx context.Context) (*connectors.Read, error) {
	if r.fingerprint == "" {
		if err := r.begin(ctx); err != nil || r.fingerprint == "" {
			return nil, err
		}
	}
	for ; len(r.queue) > 0; r.queue = r.queue[1:] {
		if got, err := r.read(ctx, r.queue[0], toTheEnd); err != io.EOF {
			return got, err
		}
		r.leave()
	}
	if r.canWait() {
		if now, err := r.list(ctx, time.Now()); err != nil {
			return nil, err
		} else if fingerprintOf(now) != r.fingerprint {
			return nil, ErrChanged
		}
	}
	r.done = r.fingerprint
	r.fingerprint = ""
	r.warned = ""
	r.next = position{readers: 1, identity: identity{version: r.done}}.append(nil)
	return &connectors.Read{Complete: r.reading, AtEnd: true}, nil
}

func (r *tableReader) begin(ctx context.Context) error {
	if !r.due.IsZero() && (!r.endless || time.Now().Before(r.due)) {
		return nil
	}
	objects, err := r.list(ctx, time.Now())
	if err == nil && len(objects) == 0 {
		err = noMatch(r.name())
	}
	if err == nil || r.canWait() {
		r.due = time.Now().Add(r.Every)
	}
	if now := fingerprintOf(objects); err == nil && now != r.done && !(r.canWait() && slices.ContainsFunc(objects, r.unsettled)) {
		r.reading++
		r.fingerprint = now
		r.queue = objects
		r.at = position{}
		r.pos.Reading = r.reading
	}
	return err
}

// canWait reports whether the pipeline has a table to fall back on, and the time to wait for a better one.
func (r *tableReader) canWait() bool { return r.endless && r.next != nil }

// keepsTable handles an error, and reports whether the pipeline continues with the table that it has.
func (r *tableReader) keepsTable(ctx context.Context, err error) bool {
	changed := errors.Is(err, ErrChanged)
	if ctx.Err() != nil || errors.Is(err, connectors.ErrTransient) || !changed && !r.canWait() {
		return false
	}
	if _, unreadable := errors.AsType[unreadableError](err); unreadable {
		r.done = r.fingerprint
	}
	_ = r.Close() // it was only read
	r.fingerprint = ""
	if changed {
		r.due = time.Time{}
	} else if err.Error() != r.warned {
		r.warned = err.Error()
		r.logger.Warn("keeping the current table because its files cannot be read", "error", r.warned)
	}
	return r.canWait()
}
