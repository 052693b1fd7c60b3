package lake

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/connectors/codec"
)

// memory is what a split has read.
type memory struct {
	marks map[string]mark
	at    position
}

// known is an object in a split's memory.
type known struct {
	split, name string // name is the key of its mark; see nameOf
	identity
	taken bool // a listed object has been found to be this one
}

// verdict is how a listed object relates to a known one.
type verdict uint8

const (
	unknown   verdict = iota
	same              // perhaps under another name
	grown             // it begins with the known one
	replaced          // it only has the name
	undecided         // it is still being written
)

// finding is a listed object, and what is known about it.
type finding struct {
	Object
	verdict
	was known    // unless it is unknown
	now identity // to remember in place of was, if it is the same or has grown
}

// recognize finds the listed objects among those that any split has read. own is the memory of the split that asks.
// If it can wait, objects that may still be being written are not opened.
//
// A name proves little: a path can be spelled in many ways, folders move, and writers rename a file when it is
// complete. Neither does equal content, since two days can bring the same rows. So the size and the checksum
// must agree, and also one of these:
//
//  1. The name.
//  2. The path below the folder that the source names.
//  3. The version: a file's modification time, or an object's ETag.
//  4. The inode, if the file has grown.
//
// A known object is found once at most, so a copy beside its original is new. An absent one is found only by its name.
func (s *source) recognize(ctx context.Context, objects []Object, split string, own *memory, canWait bool) ([]finding, error) {
	findings, left := s.findUntouched(objects, split, own)
	if len(left) == 0 || !slices.ContainsFunc(findings, func(f finding) bool { return f.verdict == unknown }) {
		return findings, nil
	}
	index := indexKnown(left)
	for rule := range 4 {
		for i := range findings {
			f := &findings[i]
			if f.verdict != unknown {
				continue
			}
			if err := s.choose(ctx, f, index[s.cluesOf(f.Object)[rule]], rule == 3, canWait); err != nil {
				return nil, fmt.Errorf("%s: %w", s.store.Name(f.Key), err)
			}
		}
	}
	for i, f := range findings {
		for _, k := range index[s.cluesOf(f.Object)[0]] {
			if f.verdict == unknown && !k.taken && !isAbsent(k.name) {
				findings[i].verdict, findings[i].was = replaced, *k
			}
		}
	}
	return findings, nil
}

// findUntouched settles what needs no look at any content, and returns the known objects that are left.
func (s *source) findUntouched(objects []Object, split string, own *memory) (findings []finding, left []*known) {
	findings = make([]finding, len(objects))
	byName := make(map[string]*finding, len(objects))
	for i, o := range objects {
		findings[i].Object, byName[s.store.Name(o.Key)] = o, &findings[i]
	}
	look := func(k known) {
		if f := byName[k.name]; f != nil && f.verdict == unknown && k.untouched(f.Object) {
			f.verdict = same
			f.was = k
			f.now = k.identity
		} else {
			left = append(left, new(k))
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	all := maps.Clone(s.memories)
	all[split] = own
	for _, split := range slices.Sorted(maps.Keys(all)) {
		m := all[split]
		if m.at.name != "" {
			look(known{split: split, name: m.at.name, identity: m.at.identity})
		}
		for name, mark := range m.marks {
			if name != m.at.name {
				look(known{split: split, name: name, identity: mark.identity})
			}
		}
	}
	return findings, left
}

// clue is what an object must share with a known one under a rule of recognize, counted from 0.
type clue struct {
	rule  int
	value string
}

func (s *source) cluesOf(o Object) [4]clue {
	return [4]clue{{0, s.store.Name(o.Key)}, {1, o.Key[spelledBytes(s.pattern, o.Key):]}, {2, o.Version}, {3, strconv.FormatInt(o.Inode, 10)}}
}

func indexKnown(all []*known) map[clue][]*known {
	slices.SortStableFunc(all, func(a, b *known) int { return strings.Compare(a.name, b.name) }) // all splits must decide alike
	index := map[clue][]*known{}
	for _, k := range all {
		if isAbsent(k.name) {
			byName := clue{0, nameOf(k.name)}
			index[byName] = append(index[byName], k)
			continue
		}
		clues := []clue{{0, k.name}, {2, k.version}}
		for rest, more := k.name, true; more; _, rest, more = strings.Cut(rest, "/") { // the source may have named any folder
			clues = append(clues, clue{1, rest})
		}
		if k.inode != 0 {
			clues = append(clues, clue{3, strconv.FormatInt(k.inode, 10)})
		}
		for _, c := range clues {
			index[c] = append(index[c], k)
		}
	}
	return index
}

// choose completes a finding with the first candidate that its object is. The inode of a deleted file is soon
// another's, so it takes growth for that to count.
func (s *source) choose(ctx context.Context, f *finding, candidates []*known, onlyGrown, canWait bool) (err error) {
	for _, k := range candidates {
		if k.taken || onlyGrown && f.Size <= k.size || s.inOtherPartition(f.Object, k) {
			continue
		}
		if canWait && s.unsettled(f.Object) {
			f.verdict, f.was = undecided, *k
			return nil
		}
		if f.verdict, f.now, err = s.judge(ctx, f.Object, k); err != nil || f.verdict != unknown {
			f.was, k.taken = *k, true
			return err
		}
	}
	return nil
}

// inOtherPartition reports whether the folders give an object other values than a known one, and so other rows,
// unless that very file was moved.
func (s *source) inOtherPartition(o Object, k *known) bool {
	if o.Inode != 0 && o.Inode == k.inode && o.Version == k.version {
		return false
	}
	before := folderValues(nameOf(k.name))
	return slices.ContainsFunc(folderValues(o.Key), func(v folderValue) bool {
		return slices.ContainsFunc(before, func(b folderValue) bool { return b.name == v.name && b.raw != v.raw })
	})
}

// judge compares the content of an object with a known one.
func (s *source) judge(ctx context.Context, o Object, k *known) (verdict, identity, error) {
	if k.size == 0 {
		return s.judgeWithoutSum(ctx, o, k)
	}
	if o.Size < k.size {
		return unknown, identity{}, nil
	}
	switch sum, err := s.sumOf(ctx, o, k.size); {
	case err != nil || sum != k.sum:
		return unknown, identity{}, err
	case o.Size > k.size:
		return grown, k.identity, nil
	default:
		return same, identityOf(o, sum), nil
	}
}

// judgeWithoutSum takes the checksum from the known object if that is still in its place. Otherwise the
// versions decide.
func (s *source) judgeWithoutSum(ctx context.Context, o Object, k *known) (verdict, identity, error) {
	equal := o.Version == k.version
	key, inStore := strings.CutPrefix(nameOf(k.name), s.store.Name(""))
	if key == o.Key && !equal {
		return unknown, identity{}, nil
	}
	sum, err := s.sumOf(ctx, o, o.Size)
	if err == nil && inStore && key != o.Key {
		original, failed := s.sumOf(ctx, Object{Key: key, Size: o.Size, Version: k.version}, o.Size)
		if failed == nil {
			equal = original == sum
		} else if errors.Is(failed, codec.ErrTransient) || ctx.Err() != nil {
			err = failed
		}
	}
	switch {
	case err != nil || !equal:
		return unknown, identity{}, err
	case !s.format.Reads(codec.Container):
		return same, identity{version: o.Version}, nil
	}
	return same, identityOf(o, sum), nil
}
