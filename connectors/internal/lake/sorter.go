package lake

import (
	"bufio"
	"encoding/binary"
	"io"
	"maps"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/spill"
	"github.com/millrace/millrace/operators/columnar"
)

// runBytes is the memory in which rows are grouped before they are spilled.
const runBytes = 16 << 20

// folderBytes is about what a folder takes in a run, beside its name.
const folderBytes = 100

// Sorter groups the rows of a delivery by folder, and keeps their order within each.
//
// A writer for each folder would need memory for each. So the rows are spilled in runs that are sorted by
// folder, and merged: memory holds one run, or a small buffer for each. A run is a series of chunks:
//
//	length of the folder  rows  length of the columns  folder  columns
//	4 bytes               4     4                              as Buffer.Encode writes them
//
// The last two columns are the rows' IDs.
type Sorter struct {
	schema  *columnar.Schema
	columns []*columnar.Buffer
	folders map[string]*[]int32 // the rows of the open run
	extra   int                 // bytes of folders

	spilled spill.File
	ends    []int64 // of the runs
	runs    []*run  // while merging; those with chunks left
	chunk   []byte
	batch   columnar.Batch
}

// run reads the chunks of one.
type run struct {
	*bufio.Reader
	folder      string // of the next chunk
	rows, bytes int
}

// NewSorter returns a sorter of rows with these columns.
func NewSorter(schema *columnar.Schema) *Sorter {
	s := &Sorter{schema: schema, folders: map[string]*[]int32{}}
	for _, c := range append(slices.Clip(schema.Columns), columnar.Column{Type: idType}, columnar.Column{Type: idType}) {
		s.columns = append(s.columns, columnar.NewBuffer(c.Type, 0))
	}
	return s
}

var idType = columnar.Type{Kind: columnar.Int64}

// Add copies the columns of the rows of a record. all numbers those rows.
func (s *Sorter) Add(offset int64, cols []arrow.Array, folders *array.String, all []int32) error {
	offsets, rows := s.columns[len(cols)], s.columns[len(cols)+1]
	var last string
	var group *[]int32
	for _, row := range all {
		if folder := folders.Value(int(row)); group == nil || folder != last {
			last, group = folder, s.group(folder)
		}
		*group = append(*group, int32(rows.Len()))
		offsets.AppendInt64(offset)
		rows.AppendInt64(int64(row))
	}
	size := s.extra + 20*rows.Len()
	for i, col := range cols {
		s.columns[i].Gather(col, all)
		size += s.columns[i].Bytes()
	}
	if size < runBytes {
		return nil
	}
	return s.spill()
}

func (s *Sorter) group(folder string) *[]int32 {
	group := s.folders[folder]
	if group == nil {
		group = new([]int32)
		s.folders[string([]byte(folder))], s.extra = group, s.extra+len(folder)+folderBytes // the batch is only borrowed
	}
	return group
}

func (s *Sorter) spill() error {
	for _, folder := range slices.Sorted(maps.Keys(s.folders)) {
		for rows := range slices.Chunk(*s.folders[folder], batchRows) {
			s.chunk = append(append(s.chunk[:0], make([]byte, 12)...), folder...)
			for _, c := range s.columns {
				s.chunk = c.Encode(s.chunk, rows)
			}
			for i, n := range [...]int{len(folder), len(rows), len(s.chunk) - 12 - len(folder)} {
				binary.BigEndian.PutUint32(s.chunk[4*i:], uint32(n))
			}
			if _, err := s.spilled.Write(s.chunk); err != nil {
				return err
			}
		}
	}
	s.ends, s.extra = append(s.ends, s.spilled.Size()), 0
	clear(s.folders)
	s.empty()
	return nil
}

func (s *Sorter) empty() {
	for _, c := range s.columns {
		c.Reset(c.Type)
	}
}

// Merge calls write for each folder in order, which must take all of its rows.
func (s *Sorter) Merge(write func(folder string, rows Batches) error) error {
	if err := s.spill(); err != nil {
		return err
	}
	all, err := s.spilled.Reader()
	for from, i := int64(0), 0; i < len(s.ends) && err == nil; from, i = s.ends[i], i+1 {
		r := &run{Reader: bufio.NewReaderSize(io.NewSectionReader(all, from, s.ends[i]-from), 32<<10)}
		s.runs = append(s.runs, r)
		err = r.advance()
	}
	for err == nil {
		if s.runs = slices.DeleteFunc(s.runs, func(r *run) bool { return r.rows == 0 }); len(s.runs) == 0 {
			break
		}
		folder := s.runs[0].folder
		for _, r := range s.runs {
			folder = min(folder, r.folder)
		}
		err = write(folder, func(take func(*columnar.Batch, RowIDs) error) error { return s.rowsOf(folder, take) })
	}
	return err
}

// Close discards the rows.
func (s *Sorter) Close() error { return s.spilled.Close() }

func (s *Sorter) rowsOf(folder string, take func(*columnar.Batch, RowIDs) error) error {
	offsets, rows := s.columns[len(s.columns)-2], s.columns[len(s.columns)-1]
	id := func(row int32) connectors.RowID {
		return connectors.RowID{Offset: offsets.I64[row], Row: int32(rows.I64[row])}
	}
	for _, r := range s.runs {
		for r.rows > 0 && r.folder == folder {
			if err := s.load(r); err != nil {
				return spill.Outage(err)
			}
			if err := take(&s.batch, id); err != nil {
				return err
			}
			if err := r.advance(); err != nil {
				return err
			}
		}
	}
	return nil
}

// load decodes a run's next chunk into the batch.
func (s *Sorter) load(r *run) error {
	s.empty()
	s.chunk = slices.Grow(s.chunk[:0], r.bytes)[:r.bytes]
	_, err := io.ReadFull(r, s.chunk)
	for rest, i := s.chunk, 0; i < len(s.columns) && err == nil; i++ {
		rest, err = s.columns[i].Decode(rest, r.rows)
	}
	s.batch = columnar.Batch{Schema: s.schema, Rows: r.rows, Cols: s.batch.Cols[:0]}
	for i := 0; i < len(s.schema.Columns) && err == nil; i++ {
		s.batch.Cols = append(s.batch.Cols, s.columns[i].Array())
	}
	return err
}

// advance reads the head of the next chunk. After the last one, rows is 0.
func (r *run) advance() error {
	var head [12]byte
	if _, err := io.ReadFull(r, head[:]); err == io.EOF {
		r.rows = 0
		return nil
	} else if err != nil {
		return spill.Outage(err)
	}
	folder := make([]byte, binary.BigEndian.Uint32(head[:]))
	_, err := io.ReadFull(r, folder)
	r.folder = string(folder)
	r.rows = int(binary.BigEndian.Uint32(head[4:]))
	r.bytes = int(binary.BigEndian.Uint32(head[8:]))
	return spill.Outage(err)
}
