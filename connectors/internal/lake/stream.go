package lake

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/connector"
)

// streamReader reads each object of its split once, in the order of the names within a listing.
//
//  1. An object is finished once it has a mark, whatever its key or age. So one that appears late is read.
//  2. A mark is committed with the position after its object's last row.
//  3. A mark follows its object to another name, and stays with its split; see recognize.
//  4. A mark is set aside when a listing lacks its object (see absent.go), unless that listing is empty: a volume
//     that is not mounted must not make the split read everything again.
type streamReader struct {
	objectReader
	split    connectors.Split
	firstRun bool
	memory   *memory
	changed  []connectors.Mark // since the last result

	queue   []Object
	since   time.Time // the next listing must begin after
	due     time.Time // of the next listing
	listed  bool
	atEnd   bool              // as last reported
	noticed map[string]string // by name, the version that a warning was about
}

func newStreamReader(s *source, split connectors.Split, m *memory, firstRun bool) *streamReader {
	return &streamReader{objectReader: newObjectReader(s, split, m.at), split: split, memory: m, firstRun: firstRun,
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
		got, err := r.readOn(ctx, o)
		switch {
		case err == nil:
			return r.report(got), nil
		case err == io.EOF:
			r.finish(o)
		case errors.Is(err, ErrChanged):
			r.queue = nil
			r.listed = false
			r.since = time.Now()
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

// readOn reads the next rows of an object. If it has grown, those follow the rows that its mark counts.
func (r *streamReader) readOn(ctx context.Context, o Object) (*connectors.Read, error) {
	if r.at.name == "" {
		r.at.skip(r.memory.marks[r.store.Name(o.Key)].rows)
	}
	got, err := r.read(ctx, o, toTheEnd)
	if err != nil && err != io.EOF && r.at.name == "" {
		r.at.skip(0)
	}
	return got, err
}

func (r *streamReader) report(got *connectors.Read) *connectors.Read {
	r.mu.Lock()
	r.memory.at = r.at
	r.mu.Unlock()
	got.Next = r.at.append(nil)
	got.Marks = r.changed
	r.changed = nil
	r.atEnd = got.AtEnd
	return got
}

func (r *streamReader) finish(o Object) {
	name, m := r.store.Name(o.Key), mark{identity: r.opened}
	m.span = r.leave()
	m.earlier = r.memory.marks[name].spansBefore(m.first)
	r.remember(nil, map[string]mark{name: m})
	delete(r.noticed, name)
}

// remember drops and then sets marks. Other splits see them change at once, along with the position.
func (r *streamReader) remember(drop []string, set map[string]mark) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.memory.at = r.at
	for _, name := range drop {
		delete(r.memory.marks, name)
		r.changed = append(r.changed, connectors.Mark{Key: name})
	}
	for name, m := range set {
		r.memory.marks[name], r.changed = m, append(r.changed, connectors.Mark{Key: name, Value: m.bytes()})
	}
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

// refresh queues the objects that have rows to read.
func (r *streamReader) refresh(ctx context.Context) error {
	objects, err := r.list(ctx, r.since)
	if err != nil {
		return err
	}
	if len(objects) == 0 {
		err = r.foundNothing()
	} else {
		err = r.compare(ctx, objects)
	}
	if err == nil {
		r.listed = true
		r.since = time.Now()
		r.due = time.Now().Add(r.Every)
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

func (r *streamReader) compare(ctx context.Context, objects []Object) error {
	findings, err := r.recognize(ctx, objects, r.split.ID, r.memory, r.follow)
	if err != nil {
		return err
	}
	own := slices.DeleteFunc(findings, func(f finding) bool {
		if f.verdict == unknown {
			return !r.owns(r.split, r.store.Name(f.Key))
		}
		return f.was.split != r.split.ID
	})
	if err := r.refuseReplaced(own); err != nil {
		return err
	}
	open := slices.IndexFunc(own, func(f finding) bool { return r.at.name != "" && f.was.name == r.at.name })
	switch {
	case open < 0 && r.at.name != "":
		r.env.Lose("file_gone", 0, fmt.Sprintf("a file is gone that was read only to row %d: %s; keep files until they have been read", r.at.row, r.at.name))
		r.leave()
		r.atEnd = false
	case open < 0:
	case own[open].verdict == undecided:
		return nil // no other object can be read before it
	case own[open].verdict == replaced:
		return connector.Rewritten(r.env, r.at.name+" was replaced after a part of it was read", "or restore it; or rename it, to read the new one from its start; or remove it")
	default:
		r.at.name = r.store.Name(own[open].Key)
		r.at.identity = own[open].now
		r.queue = []Object{own[open].Object}
	}
	r.moveMarks(own)
	listed := map[string]bool{}
	for i, f := range own {
		listed[r.store.Name(f.Key)] = true
		if i != open && r.isDue(f) {
			r.queue = append(r.queue, f.Object)
		}
	}
	maps.DeleteFunc(r.noticed, func(name, _ string) bool { return !listed[name] })
	return nil
}

// skippedPrefix precedes the version in the mark of a replaced object that the user has chosen to skip. Such a mark
// matches no content, so a replay reports its rows as gone, and the object is new under another name.
const skippedPrefix = "skipped:"

// refuseReplaced fails if a finished object was written again, unless the run has --accept-gap.
func (r *streamReader) refuseReplaced(findings []finding) error {
	var names []string
	skipped := map[string]mark{}
	for i, f := range findings {
		name := r.store.Name(f.Key)
		m := r.memory.marks[name]
		// The checksum covers only the end, so a new version can differ before it.
		unproven := f.verdict == same && f.was.name == name && f.Version != f.was.version && f.Size > sumBytes
		switch {
		case name == r.at.name || f.was.version == skippedPrefix+f.Version:
		case unproven:
			names = append(names, name)
		case f.verdict == replaced || f.verdict == grown && len(m.earlier) >= maxSpans:
			m.identity, findings[i].verdict = identity{version: skippedPrefix + f.Version}, replaced
			names, skipped[name] = append(names, name), m
		}
	}
	if len(names) == 0 {
		return nil
	}
	if !connector.AcceptsGap(r.env) {
		problem := names[0] + " was replaced after it was read, so its rows would count twice or be missed"
		if len(names) > 1 {
			problem += fmt.Sprintf(", and so were %d more", len(names)-1)
		}
		return connector.Rewritten(r.env, problem, "if all its rows are new, give it a new name; to keep the old rows and skip it, run once with --accept-gap")
	}
	for _, name := range names {
		r.env.Lose("file_replaced", 0, "a file was replaced after it was read, and is not read again: "+name)
	}
	r.remember(nil, skipped)
	return nil
}

// isDue reports whether an object has rows that can be read now.
func (r *streamReader) isDue(f finding) bool {
	isNew := f.verdict == unknown || f.verdict == grown
	return isNew && r.noticed[r.store.Name(f.Key)] != f.Version && !(r.follow && r.unsettled(f.Object))
}

// moveMarks updates the marks of the objects that were found, and sets aside those of the others. Marks outside the
// pattern stay, since an edit may widen it again.
func (r *streamReader) moveMarks(findings []finding) {
	var drop, back []string
	var copies []finding // nothing but their content shows that they were read
	set, found := map[string]mark{}, map[string]bool{}
	for _, f := range findings {
		name := r.store.Name(f.Key)
		found[f.was.name] = true
		if f.verdict != same && f.verdict != grown || name == f.was.name && f.now == f.was.identity {
			continue
		}
		if isAbsent(f.was.name) {
			back = append(back, name)
		} else if f.verdict == same && (f.Version != f.was.version || name != f.was.name && (f.Inode == 0 || f.Inode != f.was.inode)) {
			copies = append(copies, f)
		}
		m, marked := r.memory.marks[f.was.name]
		if !marked {
			continue // it is being read
		}
		if m.identity == f.was.identity {
			m.identity = f.now
		}
		set[name] = m
		if name != f.was.name {
			drop = append(drop, f.was.name)
		}
	}
	for name, m := range r.memory.marks {
		if !found[name] && !isAbsent(name) && r.matches(name) {
			drop, set[absentPrefix+name] = append(drop, name), m
		}
	}
	r.remember(drop, set)
	r.remember(r.memory.excessAbsent(), nil)
	if len(back) > 0 {
		r.logger.Warn("files that were gone are back, and their rows are not read again; to read one again, give it a new name", "files", len(back), "file", back[0])
	}
	if len(copies) > 0 {
		r.logger.Warn("files with another name or time match those that were read, and are not read again",
			"files", len(copies), "file", r.store.Name(copies[0].Key), "read_as", copies[0].was.name)
	}
}

// matches reports whether a listing would have an object of that name.
func (s *source) matches(name string) bool {
	key, ok := strings.CutPrefix(name, s.store.Name(""))
	return ok && selects(s.pattern, key)
}
