package spill

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"io"
	"slices"
)

// runBufferBytes is the memory that a merge needs for each run, beside its next key.
const runBufferBytes = 32 << 10

// Runs holds the sorted runs of an external merge sort, one after the other in a File. The caller sorts what
// fits in memory, and adds it as a run. A record is:
//
//	length of the key  length of the value  key  value
//	4 bytes            4
type Runs struct {
	file File
	ends []int64 // of the runs
	head []byte  // scratch for the lengths and the key
}

// NewRuns returns no runs yet. dir is as for a File.
func NewRuns(dir string) *Runs { return &Runs{file: File{Dir: dir}} }

// Add appends a record to the open run. Its key must not be less than the one before.
func (r *Runs) Add(key, value []byte) error {
	r.head = binary.BigEndian.AppendUint32(r.head[:0], uint32(len(key)))
	r.head = binary.BigEndian.AppendUint32(r.head, uint32(len(value)))
	r.head = append(r.head, key...)
	if _, err := r.file.Write(r.head); err != nil {
		return err
	}
	_, err := r.file.Write(value)
	return err
}

// EndRun ends the open run. The next Add begins another.
func (r *Runs) EndRun() { r.ends = append(r.ends, r.file.Size()) }

// Count returns the number of runs that have ended.
func (r *Runs) Count() int { return len(r.ends) }

// Size returns the number of bytes in all runs.
func (r *Runs) Size() int64 { return r.file.Size() }

// Merge returns a reader of the runs that have ended. It is valid until Close.
func (r *Runs) Merge() (*Merger, error) {
	all, err := r.file.Reader()
	if err != nil {
		return nil, err
	}
	m := &Merger{}
	var start int64
	for i, end := range r.ends {
		section := io.NewSectionReader(all, start, end-start)
		if err := m.advance(&run{number: i, reader: bufio.NewReaderSize(section, runBufferBytes)}); err != nil {
			return nil, Outage(err)
		}
		start = end
	}
	return m, nil
}

// Close discards the runs.
func (r *Runs) Close() error {
	r.ends = nil
	return r.file.Close()
}

// Merger reads records in the order of their keys, and those with equal keys in the order of Add.
// Values may be large, so it holds only one at a time.
type Merger struct {
	runs  []*run // those with records left, by their next key, the least last
	value []byte
}

// run is a reader that stands before the value of its next record.
type run struct {
	number     int
	reader     *bufio.Reader
	lengths    [8]byte
	key        []byte
	valueBytes int
}

// More reports whether a record is left.
func (m *Merger) More() bool { return len(m.runs) > 0 }

// Key returns the key of the next record, which must exist. It is valid until Take.
func (m *Merger) Key() []byte { return m.runs[len(m.runs)-1].key }

// Take consumes the next record, which must exist. The value is valid until the next Take.
func (m *Merger) Take() (value []byte, err error) {
	r := m.runs[len(m.runs)-1]
	m.runs = m.runs[:len(m.runs)-1]
	if m.value, err = r.read(m.value, r.valueBytes); err == nil {
		err = m.advance(r)
	}
	return m.value, Outage(err)
}

// advance reads a run's next key, and puts the run in its place. It drops a run that is at its end.
func (m *Merger) advance(r *run) error {
	_, err := io.ReadFull(r.reader, r.lengths[:])
	if err == io.EOF {
		return nil
	}
	if err != nil {
		return err
	}
	r.valueBytes = int(binary.BigEndian.Uint32(r.lengths[4:]))
	if r.key, err = r.read(r.key, int(binary.BigEndian.Uint32(r.lengths[:]))); err != nil {
		return err
	}
	at, _ := slices.BinarySearchFunc(m.runs, r, func(a, b *run) int { return cmp.Or(bytes.Compare(b.key, a.key), b.number-a.number) })
	m.runs = slices.Insert(m.runs, at, r)
	return nil
}

// read reads n bytes, and reuses buffer for them.
func (r *run) read(buffer []byte, n int) ([]byte, error) {
	buffer = slices.Grow(buffer[:0], n)[:n]
	_, err := io.ReadFull(r.reader, buffer)
	return buffer, err
}
