package file

import (
	"container/heap"
	"errors"
	"math"
	"os"
	"sync"
	"syscall"

	"github.com/millrace/millrace/internal/vfs"
)

// leastReserve is how many descriptors stay free at least, for the state, sinks and connections to grow into.
const leastReserve = 96

// maxOpenFiles is a variable for tests.
var maxOpenFiles = vfs.MaxOpenFiles

// descriptors is shared by all sources, since the limit is the process's.
var descriptors = descriptorPool{room: math.MaxInt}

// descriptorPool counts the files that sources have open. Beyond its room it closes kept files, the longest quiet first.
type descriptorPool struct {
	mu       sync.Mutex
	open     int
	room     int
	others   int        // the descriptors of the rest of the process
	wanted   int        // the files that all sources would keep
	quietest keptHeap   // the kept files that are open
	unused   []*os.File // unlock closes them
}

// descriptor is an open file that inputs and a keptFile can share.
type descriptor struct {
	file  *os.File
	users int // guarded by descriptors.mu
}

// add counts a file that was just opened. The caller is its one user.
func (p *descriptorPool) add(f *os.File) *descriptor {
	p.mu.Lock()
	defer p.unlock()
	p.open++
	p.makeRoom()
	return &descriptor{file: f, users: 1}
}

// release ends one use of a descriptor.
func (p *descriptorPool) release(d *descriptor) {
	p.mu.Lock()
	defer p.unlock()
	p.releaseLocked(d)
}

func (p *descriptorPool) releaseLocked(d *descriptor) {
	d.users--
	if d.users == 0 {
		p.open--
		p.unused = append(p.unused, d.file)
	}
}

// unlock closes files outside the lock, because the last close of a deleted file frees its blocks.
func (p *descriptorPool) unlock() {
	unused := p.unused
	p.unused = nil
	p.mu.Unlock()
	for _, f := range unused {
		_ = f.Close() // it was only read
	}
}

// measure sets the room to what the rest of the process leaves of the limit, less a quarter of the limit. It returns how
// many descriptors it has counted.
func (p *descriptorPool) measure() int {
	p.mu.Lock()
	ours := p.open
	p.mu.Unlock()
	limit, all := maxOpenFiles(), countDescriptors()
	p.mu.Lock()
	defer p.unlock()
	p.others = max(0, all-max(ours, p.open))
	p.room = limit - max(limit/4, leastReserve) - p.others
	p.makeRoom()
	return all
}

// countDescriptors returns how many descriptors the process has open, or 0 if the system does not list them.
func countDescriptors() int {
	dir, err := os.Open("/dev/fd")
	if errors.Is(err, syscall.EMFILE) {
		return maxOpenFiles()
	}
	if err != nil {
		return 0
	}
	defer dir.Close()
	names, _ := dir.Readdirnames(0) // a part is better than none
	return len(names)
}

// enough returns a limit under which all files would stay open, with a margin for readers and new files.
func (p *descriptorPool) enough() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return (2*(p.wanted+p.others)/1024 + 2) * 1024
}

// The methods below require mu.

func (p *descriptorPool) makeRoom() {
	for p.open > p.room && len(p.quietest) > 0 {
		quiet := p.quietest[0]
		quiet.owner.short = true
		p.close(quiet)
	}
}

// admits reports whether a file with that modification time would stay open.
func (p *descriptorPool) admits(modifiedNs int64) bool {
	return p.open < p.room || len(p.quietest) > 0 && p.quietest[0].modifiedNs < modifiedNs
}

// hold makes d the descriptor of a kept file.
func (p *descriptorPool) hold(f *keptFile, d *descriptor) {
	d.users++
	p.close(f)
	f.descriptor = d
	heap.Push(&p.quietest, f)
	p.makeRoom()
}

// touch notes when a kept file was last written.
func (p *descriptorPool) touch(f *keptFile, modifiedNs int64) {
	changed := f.modifiedNs != modifiedNs
	f.modifiedNs = modifiedNs
	if changed && f.descriptor != nil {
		heap.Fix(&p.quietest, f.index)
	}
}

// close takes the descriptor from a kept file, if it has one.
func (p *descriptorPool) close(f *keptFile) {
	if f.descriptor != nil {
		heap.Remove(&p.quietest, f.index)
		p.releaseLocked(f.descriptor)
		f.descriptor = nil
	}
}

// keptHeap implements heap.Interface. The file with the oldest modification time is first.
type keptHeap []*keptFile

func (h keptHeap) Len() int           { return len(h) }
func (h keptHeap) Less(i, j int) bool { return h[i].modifiedNs < h[j].modifiedNs }

func (h keptHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *keptHeap) Push(x any) {
	f := x.(*keptFile)
	f.index = len(*h)
	*h = append(*h, f)
}

func (h *keptHeap) Pop() any {
	last := len(*h) - 1
	f := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return f
}
