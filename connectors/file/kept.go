package file

import (
	"io/fs"
	"slices"
	"time"
)

// keptFiles holds the descriptors of a followed pattern's files, whether or not a reader has them open. Only a descriptor
// shows the last rows of a file that is deleted or moved away, and it costs far less than a reader and its task.
//
//  1. A split keeps each file that it is polled for or begins to read, unless descriptors run short.
//  2. A file that has left its path is kept until its last row has committed, and it has not grown for goneAfter.
//  3. A file that was closed for lack of descriptors keeps its entry, so that the source can warn if it vanishes.
//
// descriptors.mu guards all fields, since one source can close the files of another.
type keptFiles struct {
	bySplit  map[string][]*keptFile // oldest first
	wanted   int                    // the source's share of descriptors.wanted
	short    bool                   // a file has lacked a descriptor
	vanished int                    // how many of those have vanished since the last warning
	example  string                 // one of them
}

// keptFile is a file that is or was at the path of a split.
type keptFile struct {
	owner      *keptFiles
	inode      uint64
	descriptor *descriptor // nil while it is closed
	modifiedNs int64
	index      int        // in descriptors.quietest
	departure  *departure // nil until it has left; it belongs to the caller of Splits
}

// departure is what the listings have seen of a file that has left its path.
type departure struct {
	since  time.Time
	active time.Time // when it last grew or had unread rows
	size   int64
	unread bool
}

// entry returns the entry of a split's file, which it adds if need be. It requires descriptors.mu.
func (k *keptFiles) entry(split string, info fs.FileInfo) *keptFile {
	f := k.find(split, inodeOf(info))
	if f == nil {
		f = &keptFile{owner: k, inode: inodeOf(info)}
		if k.bySplit == nil {
			k.bySplit = map[string][]*keptFile{}
		}
		k.bySplit[split] = append(k.bySplit[split], f)
	}
	descriptors.touch(f, info.ModTime().UnixNano())
	return f
}

// find requires descriptors.mu.
func (k *keptFiles) find(split string, inode uint64) *keptFile {
	for _, f := range k.bySplit[split] {
		if f.inode == inode {
			return f
		}
	}
	return nil
}

// add keeps the file of an input.
func (k *keptFiles) add(split string, in *input) {
	descriptors.mu.Lock()
	defer descriptors.unlock()
	descriptors.hold(k.entry(split, in.info), in.descriptor)
}

// addAt keeps the file at path, which info describes, if descriptors allow.
func (k *keptFiles) addAt(split, path string, info fs.FileInfo) {
	if !info.Mode().IsRegular() || !k.wants(split, info) {
		return
	}
	if in, err := openInput(path); err == nil { // or a reader reports it
		k.add(split, in)
		_ = in.Close() // it was not even read
	}
}

// wants notes a split's file, and reports whether it should be opened.
func (k *keptFiles) wants(split string, info fs.FileInfo) bool {
	descriptors.mu.Lock()
	defer descriptors.mu.Unlock()
	f := k.entry(split, info)
	if f.descriptor != nil {
		return false
	}
	admitted := descriptors.admits(f.modifiedNs)
	k.short = k.short || !admitted
	return admitted
}

// borrow returns the descriptors of those files of a split that pass a test. The caller must release them.
func (k *keptFiles) borrow(split string, test func(inode uint64) bool) (found []*descriptor) {
	descriptors.mu.Lock()
	defer descriptors.mu.Unlock()
	for _, f := range k.bySplit[split] {
		if f.descriptor != nil && test(f.inode) {
			f.descriptor.users++
			found = append(found, f.descriptor)
		}
	}
	return found
}

// statOthers describes the open files of a split that are not among the known ones.
func (k *keptFiles) statOthers(split string, known []uint64) (infos []fs.FileInfo) {
	for _, d := range k.borrow(split, func(inode uint64) bool { return !slices.Contains(known, inode) }) {
		if info, err := d.file.Stat(); err == nil {
			infos = append(infos, info)
		}
		descriptors.release(d)
	}
	return infos
}

// open returns a split's file if it has been kept open, or else nil.
func (k *keptFiles) open(split string, inode uint64) *input {
	found := k.borrow(split, func(other uint64) bool { return other == inode })
	if len(found) == 0 {
		return nil
	}
	in, _ := newInput(split, found[0]) // the caller then searches for the file
	return in
}

// first returns the inode of a split's oldest file.
func (k *keptFiles) first(split string) (inode uint64, ok bool) {
	descriptors.mu.Lock()
	defer descriptors.mu.Unlock()
	if files := k.bySplit[split]; len(files) > 0 {
		return files[0].inode, true
	}
	return 0, false
}

// remove closes a file and deletes its entry.
func (k *keptFiles) remove(split string, inode uint64) {
	descriptors.mu.Lock()
	defer descriptors.unlock()
	k.removeLocked(split, k.find(split, inode))
}

func (k *keptFiles) removeLocked(split string, f *keptFile) {
	if f == nil {
		return
	}
	descriptors.close(f)
	// Callers range over the old slice.
	k.bySplit[split] = slices.DeleteFunc(slices.Clone(k.bySplit[split]), func(other *keptFile) bool { return other == f })
	if len(k.bySplit[split]) == 0 {
		delete(k.bySplit, split)
	}
}

// forget removes all files of a split.
func (k *keptFiles) forget(split string) {
	descriptors.mu.Lock()
	defer descriptors.unlock()
	for _, f := range k.bySplit[split] {
		k.removeLocked(split, f)
	}
}

// noteGone counts a file that cannot be found, if it was closed for lack of descriptors.
func (k *keptFiles) noteGone(split string, inode uint64) {
	descriptors.mu.Lock()
	defer descriptors.unlock()
	if f := k.find(split, inode); f != nil && f.descriptor == nil {
		k.removeLocked(split, f)
		k.vanished++
		k.example = split
	}
}

// unsettled returns the entries of the splits that have several, or that the pattern does not match.
func (k *keptFiles) unsettled(matched func(split string) bool) map[string][]*keptFile {
	descriptors.mu.Lock()
	defer descriptors.mu.Unlock()
	found := map[string][]*keptFile{}
	for split, files := range k.bySplit {
		if len(files) > 1 || !matched(split) {
			found[split] = files
		}
	}
	return found
}

// want notes how many files the source follows.
func (k *keptFiles) want(files int) {
	descriptors.mu.Lock()
	defer descriptors.mu.Unlock()
	descriptors.wanted += files - k.wanted
	k.wanted = files
}

// takeShortage reports whether a file has lacked a descriptor, and those that have vanished since the last call.
func (k *keptFiles) takeShortage() (short bool, vanished int, example string) {
	descriptors.mu.Lock()
	defer descriptors.mu.Unlock()
	vanished, k.vanished = k.vanished, 0
	return k.short, vanished, k.example
}

// clear closes all files.
func (k *keptFiles) clear() {
	k.want(0)
	descriptors.mu.Lock()
	defer descriptors.unlock()
	for _, files := range k.bySplit {
		for _, f := range files {
			descriptors.close(f)
		}
	}
	k.bySplit = nil
}
