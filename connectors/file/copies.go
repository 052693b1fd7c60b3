package file

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors/internal/textform"
)

// Compressing and copying take time, during which a pattern can match both files. The copy must not become a split
// meanwhile: the original's split takes it over once the original is deleted or truncated.
const (
	// copyGrace is how long after its last write a copy can count as unfinished.
	copyGrace = 2 * time.Second
	// magicBytes is enough to tell each compression.
	magicBytes = 10
)

// isCopy reports whether m is such a copy of another of the sorted matches.
func (s *source) isCopy(m match, matches []match) bool {
	plain := textform.TrimCompressedExt(m.path)
	_, beside := findMatch(matches, plain)
	beside = beside && plain != m.path
	fresh := s.follow && time.Since(time.Unix(0, m.modifiedNs)).Abs() < copyGrace
	switch {
	case !beside && !fresh || s.hasBegun(m.path):
		return false
	case beside && m.size < magicBytes:
		return true
	case beside && fresh:
		return mayBeCopy(m.path, plain)
	case beside:
		return s.isCompressedCopy(m.path, plain)
	}
	// Distinct files have names like those of rotated ones too, so these only wait.
	for end := len(plain) - len(filepath.Base(plain)) + 1; end < len(plain); end++ {
		for _, original := range [...]string{plain[:end], plain[:end] + filepath.Ext(plain)} {
			if _, ok := findMatch(matches, original); ok && original != m.path && isRotation(original, m.path) && s.hasBegun(original) && mayBeCopy(m.path, original) {
				return true
			}
		}
	}
	return false
}

// isDecompressed reports whether m has only text of a compressed match beside it, which a split reads or has read.
func (s *source) isDecompressed(m match, matches []match, holders map[string]string) bool {
	i, _ := findMatch(matches, m.path+".")
	for _, packed := range matches[i:] {
		if !strings.HasPrefix(packed.path, m.path+".") {
			break
		}
		if textform.TrimCompressedExt(packed.path) == m.path && !s.hasBegun(m.path) && (holders[packed.path] != "" || s.hasBegun(packed.path)) {
			return s.folderOf(m.path).startsWith(packed.path, m.path)
		}
	}
	return false
}

// startsWith reports whether a compressed file starts with the text of a plain one. It assumes so if gunzip has just
// removed the first, or has yet to grant access to the second.
func (f *folder) startsWith(packed, plain string) bool {
	in, err := openInput(plain)
	if err != nil {
		return true
	}
	defer in.Close()
	if id, ok := identify(in, in.info.Size()); ok && f.holds(packed, id) {
		return true
	}
	_, err = os.Stat(packed)
	return isMissing(err)
}

// isSecondForm reports whether a rotated file only repeats from, or another of the rotations, with or without compression.
func (f *folder) isSecondForm(path, from string, rotations []sibling) bool {
	plain := textform.TrimCompressedExt(path)
	if plain == path {
		return path == textform.TrimCompressedExt(from) && f.startsWith(from, path)
	}
	if !slices.ContainsFunc(rotations, func(s sibling) bool { return s.path == plain }) {
		return false
	}
	info, err := os.Stat(path)
	return err != nil || info.Size() < magicBytes || mayBeCopy(path, plain)
}

// isRestored reports whether gunzip writes the split's own file, from, back to its path. A new log can begin like the
// old one, so a short text counts only with the old time.
func (f *folder) isRestored(split, from string) bool {
	if from == split || textform.TrimCompressedExt(from) != split {
		return false
	}
	plain, err := os.Stat(split)
	if err != nil {
		return false
	}
	packed, err := os.Stat(from)
	return err == nil && (plain.Size() >= headBytes || plain.ModTime().Equal(packed.ModTime())) && f.startsWith(from, split)
}

// hasBegun reports whether a split has been opened.
func (s *source) hasBegun(split string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, open := s.claims[split]
	return open || len(s.paused[split]) > 0 || len(s.committed[split]) > 0
}

// mayBeCopy reports whether the start of the file at path allows it to be a copy of original.
func mayBeCopy(path, original string) bool {
	in, err := openInput(path)
	if err != nil {
		return true // gzip grants access last
	}
	defer in.Close()
	from, err := openInput(original)
	if err != nil {
		return isMissing(err) // the next listing decides
	}
	defer from.Close()
	head, ok := identifyHead(in)
	return !ok || head.matches(from)
}

// isCompressedCopy reports whether the file at path is not older than original, and has no text that original lacks.
func (s *source) isCompressedCopy(path, original string) bool {
	from, err := openInput(original)
	if err != nil {
		return isMissing(err) // the next listing decides
	}
	defer from.Close()
	id, _ := identifyHead(from)
	id.inode = inodeOf(from.info)
	id.birthTime = from.birthTime
	return s.probeCache.ask(path, probeKey{id: id, copyOf: true}, func(in *input) bool {
		older := in.info.ModTime().Before(from.info.ModTime()) && (in.birthTime == 0 || in.birthTime < from.birthTime)
		return !older && isPrefix(in, from)
	})
}

// isPrefix reports whether whole starts with all that can be read of part.
func isPrefix(part, whole io.ReaderAt) bool {
	a, b := make([]byte, chunkBytes), make([]byte, chunkBytes)
	for off := int64(0); ; {
		n, err := part.ReadAt(a, off)
		if !readFull(whole, b[:n], off) || !bytes.Equal(a[:n], b[:n]) {
			return false
		}
		if err != nil {
			return err == io.EOF
		}
		off += int64(n)
	}
}
