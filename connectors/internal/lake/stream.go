package lake

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
)

// streamReader reads each object of its split once, in the order of the keys within a listing.
//
//  1. An object is finished once it has a mark, whatever its key or age. So one that appears late is read.
//  2. A mark is committed with the position after its object's last row.
//  3. A mark is dropped when a listing lacks its object, unless that listing is empty: a volume that is not
//     mounted must not make the split read everything again.
type streamReader struct {
	objectReader
	split    connectors.Split
	firstRun bool
	marks    map[string]mark
	changed  []connectors.Mark // since the last result

	queue   []Object
	since   time.Time // the next listing must begin after
	due     time.Time // of the next listing
	listed  bool
	atEnd   bool              // as last reported
	noticed map[string]string // by name, the version that a warning was about
}

func newStreamReader(s *source, split connectors.Split, at position, marks map[string]mark, firstRun bool) *streamReader {
	return &streamReader{objectReader: newObjectReader(s, split, at), split: split, marks: marks, firstRun: firstRun,
		since: time.Now(), noticed: map[string]string{}}
}

func (r *streamReader) step(ctx context.Context) (*connectors.Read, error) {
	if len(r.queue) == 0 && (!r.listed || r.atEnd && r.follow && time.Now().After(r.due)) {
		if err := r.refresh(ctx); err != nil {
			return nil, err
		}
	}
	for ; len(r.queue) > 0; r.queue = r.queue[1:] {
		o := r.queue[0]
		got, err := r.read(ctx, o, toTheEnd)
		switch {
		case err == nil:
			return r.report(got), nil
		case err == io.EOF:
			r.finish(o)
		case errors.Is(err, ErrChanged):
			r.queue, r.listed, r.since = nil, false, time.Now()
			return nil, err
		case !r.mayBeIncomplete(o, err):
			return nil, err
		}
	}
	switch {
	case !r.atEnd || len(r.changed) > 0:
		return r.report(&connectors.Read{AtEnd: true}), nil
	case !r.follow:
		return nil, io.EOF
	}
	return nil, pause(ctx)
}

func (r *streamReader) report(got *connectors.Read) *connectors.Read {
	got.Next, got.Marks, r.changed, r.atEnd = r.at.append(nil), r.changed, nil, got.AtEnd
	return got
}

func (r *streamReader) finish(o Object) {
	name, m := r.store.Name(o.Key), r.leave(o.Version)
	r.marks[name], r.changed = m, append(r.changed, connectors.Mark{Key: name, Value: m.bytes()})
	delete(r.noticed, name)
}

// mayBeIncomplete reports whether an object that could not be opened is left until it changes.
func (r *streamReader) mayBeIncomplete(o Object, err error) bool {
	if _, unreadable := errors.AsType[unreadableError](err); !unreadable || !r.follow || r.Settle == 0 || r.at.name != "" {
		return false
	}
	r.noticed[r.store.Name(o.Key)] = o.Version
	r.logger.Warn("waiting for a file that cannot be read to change", "error", err.Error())
	return true
}

// refresh queues the objects that have no mark.
func (r *streamReader) refresh(ctx context.Context) error {
	objects, err := r.list(ctx, r.since)
	if err != nil {
		return err
	}
	if len(objects) == 0 {
		err = r.foundNothing()
	} else {
		err = r.compare(objects)
	}
	if err == nil {
		r.listed, r.since, r.due = true, time.Now(), time.Now().Add(r.Every)
	}
	return err
}

func (r *streamReader) foundNothing() error {
	switch {
	case !r.follow && r.at.name != "":
		return fmt.Errorf("%s was not read to its end, and %w", r.at.name, noMatch(r.name()))
	case !r.follow && r.firstRun:
		return noMatch(r.name())
	case !r.listed && r.split.Partition == 0:
		r.logger.Warn("nothing matches the pattern", "pattern", r.name(), "waiting", r.follow)
	}
	return nil
}

func (r *streamReader) compare(objects []Object) error {
	var queue []Object
	present := map[string]bool{}
	for _, o := range objects {
		name := r.store.Name(o.Key)
		if !r.owns(r.split, name) {
			continue
		}
		present[name] = true
		switch m, finished := r.marks[name]; {
		case name == r.at.name && o.Version != r.at.version:
			return &connectors.SetupError{Problem: fmt.Sprintf("%s was replaced after a part of it was read", name),
				Fix: "restore it; or rename it, to read the new one from its start; or remove it"}
		case name == r.at.name:
			queue = slices.Insert(queue, 0, o)
		case r.noticed[name] == o.Version:
		case finished && m.version != o.Version:
			r.noticed[name] = o.Version
			r.logger.Warn("a file was replaced after it was read, and is not read again; give new data a new name", "file", name)
		case !finished && !(r.follow && r.unsettled(o)):
			queue = append(queue, o)
		}
	}
	r.queue = queue
	r.forget(present)
	return nil
}

// forget drops what is known about objects that are gone. Marks outside the pattern stay, since an edit
// may widen it again.
func (r *streamReader) forget(present map[string]bool) {
	if r.at.name != "" && !present[r.at.name] {
		r.logger.Warn("a file is gone that was not read to its end; its remaining rows are lost", "file", r.at.name, "rows_read", r.at.row)
		r.leave("")
		r.atEnd = false
	}
	for name := range r.marks {
		if !present[name] && r.matches(name) {
			delete(r.marks, name)
			r.changed = append(r.changed, connectors.Mark{Key: name})
		}
	}
	for name := range r.noticed {
		if !present[name] {
			delete(r.noticed, name)
		}
	}
}

// matches reports whether a listing would have an object of that name.
func (s *source) matches(name string) bool {
	key, ok := strings.CutPrefix(name, s.store.Name(""))
	return ok && s.pattern.Match(key)
}
