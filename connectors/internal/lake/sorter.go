package lake

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/storage/spill"
	"github.com/millrace/millrace/operators/columnar"
)

// runBytes is the memory in which rows are grouped before they are spilled.
const runBytes = 16 << 20

// folderBytes is about what a folder takes in a run, beside its name.
const folderBytes = 100

// Sorter groups the rows of a delivery by folder, and keeps their order within each.
//
// A writer for each folder would need memory for each. So the rows are spilled in runs that are sorted by
// folder, and merged: memory holds one run, or a small buffer for each. A record of a run has the folder as its
// key, and a chunk of its rows as the value:
//
//	rows     columns
//	4 bytes  as Buffer.Encode writes them
//
// The last two columns are the rows' IDs.
type Sorter struct {
	schema  *columnar.Schema
	columns []*columnar.Buffer
	folders map[string]*[]int32 // the rows of the open run
	extra   int                 // bytes of folders

	runs  *spill.Runs
	chunk []byte // scratch of spill
	batch columnar.Batch
}

// NewSorter returns a sorter of rows with these columns.
func NewSorter(schema *columnar.Schema) *Sorter {
	s := &Sorter{schema: schema, folders: map[string]*[]int32{}, runs: spill.NewRuns("")}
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
			s.chunk = binary.BigEndian.AppendUint32(s.chunk[:0], uint32(len(rows)))
			for _, c := range s.columns {
				s.chunk = c.Encode(s.chunk, rows)
			}
			if err := s.runs.Add([]byte(folder), s.chunk); err != nil {
				return err
			}
		}
	}
	s.runs.EndRun()
	s.extra = 0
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
	s.chunk = nil // the merge has its own
	merged, err := s.runs.Merge()
	for err == nil && merged.More() {
		folder := string(merged.Key())
		err = write(folder, func(take func(*columnar.Batch, RowIDs) error) error { return s.rowsOf(merged, folder, take) })
	}
	return err
}

// Close discards the rows.
func (s *Sorter) Close() error { return s.runs.Close() }

func (s *Sorter) rowsOf(merged *spill.Merger, folder string, take func(*columnar.Batch, RowIDs) error) error {
	offsets, rows := s.columns[len(s.columns)-2], s.columns[len(s.columns)-1]
	id := func(row int32) connectors.RowID {
		return connectors.RowID{Offset: offsets.I64[row], Row: int32(rows.I64[row])}
	}
	for merged.More() && string(merged.Key()) == folder {
		chunk, err := merged.Take()
		if err != nil {
			return err
		}
		if err := s.load(chunk); err != nil {
			return spill.Outage(err)
		}
		if err := take(&s.batch, id); err != nil {
			return err
		}
	}
	return nil
}

// load decodes a chunk into the batch.
func (s *Sorter) load(chunk []byte) (err error) {
	s.empty()
	rows, rest := int(binary.BigEndian.Uint32(chunk)), chunk[4:]
	for _, c := range s.columns {
		if rest, err = c.Decode(rest, rows); err != nil {
			return err
		}
	}
	s.batch = columnar.Batch{Schema: s.schema, Rows: rows, Cols: s.batch.Cols[:0]}
	for i := range s.schema.Columns {
		s.batch.Cols = append(s.batch.Cols, s.columns[i].Array())
	}
	return nil
}
