package vfs

import (
	"errors"
	"io"
	"io/fs"
	"math"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// pageSize is the unit in which a scratch copies on write.
const pageSize = 4096

// Scratch returns a copy-on-write overlay of dir in base that keeps all changes in memory.
// With it a log can be opened and recovered for inspection only. Names outside dir do not
// exist.
//
// It reads base lazily, so no other process may write there: Lock takes an existing lock in
// base. Hard links in base appear as separate files.
func Scratch(base FS, dir string) FS {
	return &scratch{base: base, prefix: strings.TrimSuffix(Clean(dir), "/"), root: &scratchNode{isDir: true, from: dir}}
}

type scratch struct {
	base   FS
	prefix string // the directory, cleaned

	mu   sync.Mutex // guards all nodes
	root *scratchNode
}

// scratchNode is a file or a directory, apart from its name.
type scratchNode struct {
	isDir bool
	from  string // what it was in base; "" if it is new
	mod   time.Time

	// names caches the directory entries looked up so far; nil marks a removed one.
	names map[string]*scratchNode

	// A file is kept bytes of base, zeros up to size, and over both the pages that changed.
	size, kept int64
	pages      map[int64][]byte
}

// lookup finds a node. Needs mu.
func (s *scratch) lookup(op, name string) (*scratchNode, error) {
	rest, inside := strings.CutPrefix(Clean(name), s.prefix)
	if !inside || rest != "" && rest[0] != '/' {
		return nil, &fs.PathError{Op: op, Path: name, Err: fs.ErrNotExist}
	}
	n := s.root
	for part := range strings.SplitSeq(strings.Trim(rest, "/"), "/") {
		if part == "" {
			continue
		}
		if !n.isDir {
			return nil, &fs.PathError{Op: op, Path: name, Err: syscall.ENOTDIR}
		}
		next, err := s.child(n, part)
		if err != nil {
			return nil, err
		}
		if next == nil {
			return nil, &fs.PathError{Op: op, Path: name, Err: fs.ErrNotExist}
		}
		n = next
	}
	return n, nil
}

// child returns a directory entry, nil if there is none. Needs mu.
func (s *scratch) child(dir *scratchNode, name string) (*scratchNode, error) {
	if n, known := dir.names[name]; known || dir.from == "" {
		return n, nil
	}
	from := path.Join(dir.from, name)
	info, err := s.base.Stat(from)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	n := &scratchNode{isDir: info.IsDir(), from: from, mod: info.ModTime(), size: info.Size(), kept: info.Size()}
	dir.set(name, n)
	return n, nil
}

func (n *scratchNode) set(name string, to *scratchNode) {
	if n.names == nil {
		n.names = map[string]*scratchNode{}
	}
	n.names[name] = to
}

// parent finds the directory of a name, the name within it, and what has that name now.
// Needs mu.
func (s *scratch) parent(op, name string) (dir *scratchNode, base string, now *scratchNode, err error) {
	folder, base := path.Split(Clean(name))
	if dir, err = s.lookup(op, folder); err != nil {
		return nil, "", nil, err
	}
	if !dir.isDir {
		return nil, "", nil, &fs.PathError{Op: op, Path: name, Err: syscall.ENOTDIR}
	}
	now, err = s.child(dir, base)
	return dir, base, now, err
}

// Create implements FS.
func (s *scratch) Create(name string) (File, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	d, base, n, err := s.parent("create", name)
	switch {
	case err != nil:
		return nil, err
	case n == nil:
		n = &scratchNode{mod: time.Now()}
		d.set(base, n)
	case n.isDir:
		return nil, &fs.PathError{Op: "create", Path: name, Err: syscall.EISDIR}
	default:
		n.truncate(0)
	}
	return &scratchFile{s: s, n: n, name: name}, nil
}

// Open implements FS.
func (s *scratch) Open(name string) (File, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n, err := s.lookup("open", name)
	if err == nil && n.isDir {
		err = &fs.PathError{Op: "open", Path: name, Err: syscall.EISDIR}
	}
	if err != nil {
		return nil, err
	}
	return &scratchFile{s: s, n: n, name: name}, nil
}

// OpenAppend implements FS.
func (s *scratch) OpenAppend(name string) (File, error) { return s.Open(name) }

// OpenWrite implements FS.
func (s *scratch) OpenWrite(name string) (File, error) { return s.Open(name) }

// Link implements FS.
func (s *scratch) Link(oldname, newname string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	n, err := s.lookup("link", oldname)
	if err != nil {
		return err
	}
	d, base, now, err := s.parent("link", newname)
	if err != nil {
		return err
	}
	if n.isDir || now != nil {
		return &fs.PathError{Op: "link", Path: newname, Err: fs.ErrExist}
	}
	d.set(base, n)
	return nil
}

// Remove implements FS.
func (s *scratch) Remove(name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	d, base, n, err := s.parent("remove", name)
	if err == nil && n == nil {
		err = &fs.PathError{Op: "remove", Path: name, Err: fs.ErrNotExist}
	}
	if err == nil && n.isDir {
		var left []string
		if left, err = s.list(n); len(left) > 0 {
			err = &fs.PathError{Op: "remove", Path: name, Err: syscall.ENOTEMPTY}
		}
	}
	if err != nil {
		return err
	}
	d.set(base, nil)
	return nil
}

// RemoveAll implements FS.
func (s *scratch) RemoveAll(name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	d, base, _, err := s.parent("remove", name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		d.set(base, nil)
	}
	return err
}

// Rename implements FS.
func (s *scratch) Rename(oldname, newname string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	from, oldBase, n, err := s.parent("rename", oldname)
	if err == nil && n == nil {
		err = &fs.PathError{Op: "rename", Path: oldname, Err: fs.ErrNotExist}
	}
	if err != nil {
		return err
	}
	to, newBase, now, err := s.parent("rename", newname)
	if err != nil || now == n { // two names of one file stay
		return err
	}
	if now != nil && (now.isDir || n.isDir) {
		return &fs.PathError{Op: "rename", Path: newname, Err: fs.ErrExist}
	}
	from.set(oldBase, nil)
	to.set(newBase, n)
	return nil
}

// MkdirAll implements FS.
func (s *scratch) MkdirAll(dir string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	rest, _ := strings.CutPrefix(Clean(dir), s.prefix)
	n := s.root
	for part := range strings.SplitSeq(strings.Trim(rest, "/"), "/") {
		if part == "" {
			continue
		}
		next, err := s.child(n, part)
		if err != nil {
			return err
		}
		if next == nil {
			next = &scratchNode{isDir: true, mod: time.Now()}
			n.set(part, next)
		}
		if n = next; !n.isDir {
			return &fs.PathError{Op: "mkdir", Path: dir, Err: syscall.ENOTDIR}
		}
	}
	return nil
}

// List implements FS.
func (s *scratch) List(dir string) ([]string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n, err := s.lookup("list", dir)
	if err != nil {
		return nil, err
	}
	return s.list(n)
}

// list needs mu.
func (s *scratch) list(n *scratchNode) ([]string, error) {
	var names []string
	if n.from != "" {
		there, err := s.base.List(n.from)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		names = slices.DeleteFunc(there, func(name string) bool { _, known := n.names[name]; return known })
	}
	for name, child := range n.names {
		if child != nil {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, nil
}

// Stat implements FS.
func (s *scratch) Stat(name string) (fs.FileInfo, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n, err := s.lookup("stat", name)
	if err != nil {
		return nil, err
	}
	return Info(name, n.isDir, n.size, n.mod), nil
}

// SyncDir implements FS.
func (s *scratch) SyncDir(string) error { return nil }

// Lock implements FS. A lock that base does not have nobody else can hold.
func (s *scratch) Lock(name string) (io.Closer, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	d, base, n, err := s.parent("lock", name)
	switch {
	case err != nil:
		return nil, err
	case n == nil:
		d.set(base, &scratchNode{mod: time.Now()})
	case n.from != "":
		return s.base.Lock(n.from)
	}
	return io.NopCloser(nil), nil
}

// Free implements FS.
func (s *scratch) Free(string) (uint64, error) { return math.MaxInt64, nil }

// truncate needs mu.
func (n *scratchNode) truncate(size int64) {
	for i, page := range n.pages {
		switch begin := i * pageSize; {
		case begin >= size:
			delete(n.pages, i)
		case begin+pageSize > size:
			clear(page[size-begin:])
		}
	}
	n.size = size
	n.kept = min(n.kept, size)
	n.mod = time.Now()
}

// scratchFile is an open file of a scratch.
type scratchFile struct {
	s    *scratch
	n    *scratchNode
	name string
	base File // opened when it is first needed; guarded by s.mu
}

func (f *scratchFile) Name() string { return f.name }

func (f *scratchFile) ReadAt(p []byte, off int64) (int, error) {
	f.s.mu.Lock()
	defer f.s.mu.Unlock()
	if off < 0 {
		return 0, &fs.PathError{Op: "read", Path: f.name, Err: fs.ErrInvalid}
	}
	n := int(max(0, min(int64(len(p)), f.n.size-off)))
	if err := f.read(p[:n], off); err != nil {
		return 0, err
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// read fills p, which lies within the file. Needs mu.
func (f *scratchFile) read(p []byte, off int64) error {
	if len(f.n.pages) == 0 {
		return f.readBase(p, off)
	}
	for len(p) > 0 {
		i, within := off/pageSize, off%pageSize
		part := p[:min(int64(len(p)), pageSize-within)]
		if page := f.n.pages[i]; page != nil {
			copy(part, page[within:])
		} else if err := f.readBase(part, off); err != nil {
			return err
		}
		p, off = p[len(part):], off+int64(len(part))
	}
	return nil
}

// readBase reads what base has, and zeros behind it. Needs mu.
func (f *scratchFile) readBase(p []byte, off int64) error {
	there := max(0, min(int64(len(p)), f.n.kept-off))
	clear(p[there:])
	if there == 0 {
		return nil
	}
	if f.base == nil {
		base, err := f.s.base.Open(f.n.from)
		if err != nil {
			return err
		}
		f.base = base
	}
	_, err := f.base.ReadAt(p[:there], off)
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF // another process truncated it
	}
	return err
}

func (f *scratchFile) Write(p []byte) (int, error) {
	f.s.mu.Lock()
	defer f.s.mu.Unlock()
	return f.write(p, f.n.size)
}

func (f *scratchFile) WriteAt(p []byte, off int64) (int, error) {
	f.s.mu.Lock()
	defer f.s.mu.Unlock()
	return f.write(p, off)
}

// write needs mu.
func (f *scratchFile) write(p []byte, off int64) (int, error) {
	done := 0
	for done < len(p) {
		i, within := off/pageSize, off%pageSize
		page := f.n.pages[i]
		if page == nil {
			page = make([]byte, pageSize)
			if err := f.readBase(page, i*pageSize); err != nil {
				return done, err
			}
			if f.n.pages == nil {
				f.n.pages = map[int64][]byte{}
			}
			f.n.pages[i] = page
		}
		n := copy(page[within:], p[done:])
		done, off = done+n, off+int64(n)
		f.n.size = max(f.n.size, off)
	}
	f.n.mod = time.Now()
	return done, nil
}

func (f *scratchFile) Truncate(size int64) error {
	f.s.mu.Lock()
	defer f.s.mu.Unlock()
	f.n.truncate(size)
	return nil
}

func (f *scratchFile) SyncData() error { return nil }

func (f *scratchFile) Size() (int64, error) {
	f.s.mu.Lock()
	defer f.s.mu.Unlock()
	return f.n.size, nil
}

func (f *scratchFile) Close() error {
	f.s.mu.Lock()
	defer f.s.mu.Unlock()
	if f.base == nil {
		return nil
	}
	err := f.base.Close()
	f.base = nil
	return err
}

var (
	_ FS   = (*scratch)(nil)
	_ File = (*scratchFile)(nil)
)
