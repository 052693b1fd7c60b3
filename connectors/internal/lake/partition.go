package lake

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// File systems allow 255 bytes in a name, and S3 1024 in a key.
const (
	maxNameBytes   = 255
	maxFolderBytes = 512
	// MaxPrefixBytes is the room that is left for a sink's own folder.
	MaxPrefixBytes = 400
)

// partitionName leaves the length open, since a counted repeat of these classes takes milliseconds to compile.
var partitionName = regexp.MustCompile(`^\p{L}[\p{L}\p{N}_]*$`)

// partition is one entry of `partition_by`.
type partition struct {
	name    string
	program *expr.Program
	// onlyHere is set for a column that the files leave out, and that can be null. The folder of null must then
	// not get the empty text too.
	onlyHere bool
}

func planPartitions(entries []spec.Entry, schema *columnar.Schema) (partitions []partition, err error) {
	var faults spec.Errors
	for _, e := range entries {
		p, err := expr.Compile(e.Value.Text, schema, expr.Options{Deterministic: true, Zone: e.Value.Zone})
		if fault, ok := errors.AsType[*expr.Error](err); ok {
			faults = append(faults, &spec.Error{Pos: e.Value.At(fault.From), Msg: fault.Msg, Hint: fault.Hint, Rule: fault.Rule})
		} else if err != nil {
			return nil, err
		} else if fault := checkPartition(e, p, schema); fault != nil {
			faults = append(faults, fault)
		}
		column := schema.Index(e.Key)
		partitions = append(partitions, partition{e.Key, p, column >= 0 && schema.Columns[column].Type.Nullable})
	}
	if len(faults) > 0 {
		return nil, faults
	}
	return partitions, nil
}

func checkPartition(e spec.Entry, p *expr.Program, schema *columnar.Schema) *spec.Error {
	column, _ := p.Column()
	switch kind := p.Type().Kind; {
	case !partitionName.MatchString(e.Key) || utf8.RuneCountInString(e.Key) > 64:
		return &spec.Error{Pos: e.Pos, Rule: "range", Msg: fmt.Sprintf("%q cannot name folders", e.Key), Hint: "use up to 64 letters, digits and _, beginning with a letter"}
	case schema.Find(e.Key) != nil && column != e.Key:
		return &spec.Error{Pos: e.Pos, Rule: "range", Msg: fmt.Sprintf("readers would take these folders for the column %s", e.Key), Hint: "give them another name"}
	case kind != columnar.String && kind != columnar.Int64 && kind != columnar.Date && kind != columnar.Bool:
		return &spec.Error{Pos: e.Value.Pos, Rule: "type-mismatch", Msg: fmt.Sprintf("a folder is named by a string, int64, date or bool, not by %s", p.Type().Values()),
			Hint: `convert it, as in format_time(at, "2006-01-02")`}
	}
	return nil
}

// folderNamer computes each row's folder, such as day=2026-01-31/country=DE/, as a connectors.Extender.
type folderNamer struct {
	partitions []partition
	evals      []*expr.Eval
	values     []arrow.Array
	faults     []*expr.RowErrors
	folders    *columnar.Buffer
	folder     []byte
}

func newFolderNamer(partitions []partition) *folderNamer {
	n := &folderNamer{partitions: partitions, values: make([]arrow.Array, len(partitions)), faults: make([]*expr.RowErrors, len(partitions)),
		folders: columnar.NewBuffer(columnar.Type{Kind: columnar.String}, 0)}
	for _, p := range partitions {
		n.evals = append(n.evals, p.program.New())
	}
	return n
}

// Extend implements connectors.Extender.
func (n *folderNamer) Extend(b *columnar.Batch, rowError func(row int32, err error)) (_ []arrow.Array, err error) {
	for i, e := range n.evals {
		if n.values[i], n.faults[i], err = e.Run(b); err != nil {
			return nil, err
		}
	}
	n.folders.Reset(n.folders.Type)
	for row := range b.Selected() {
		if err := n.name(row); err != nil {
			rowError(row, err)
			continue
		}
		n.pad(int(row))
		n.folders.AppendBytes(n.folder)
	}
	n.pad(b.Rows)
	return []arrow.Array{n.folders.Array()}, nil
}

func (n *folderNamer) pad(rows int) {
	for n.folders.Len() < rows {
		n.folders.AppendZero()
	}
}

func (n *folderNamer) name(row int32) error {
	n.folder = n.folder[:0]
	for i, p := range n.partitions {
		if err := n.faults[i].Get(row); err != nil {
			return fmt.Errorf("partition_by.%s: %w", p.name, err)
		}
		if p.onlyHere && isEmptyText(n.values[i], int(row)) {
			return fmt.Errorf("partition_by.%s: the empty text has no folder but that of null, so it would be read back as null; "+
				"to keep the column in the files, give the folders another name, as in {by_%[1]s: %[1]s}", p.name)
		}
		start := len(n.folder)
		n.folder = appendValue(append(append(n.folder, p.name...), '='), n.values[i], int(row))
		if len(n.folder)-start > maxNameBytes || len(n.folder) >= maxFolderBytes {
			return fmt.Errorf("partition_by.%s: the value is too long: a folder's name can have %d bytes, and all of them %d", p.name, maxNameBytes, maxFolderBytes)
		}
		n.folder = append(n.folder, '/')
	}
	return nil
}

func isEmptyText(values arrow.Array, row int) bool {
	texts, ok := values.(*array.String)
	return ok && texts.IsValid(row) && texts.Value(row) == ""
}

func appendValue(dst []byte, values arrow.Array, row int) []byte {
	if values.IsNull(row) || isEmptyText(values, row) { // Spark refuses a data set that has a folder without a value
		return append(dst, nullFolder...)
	}
	switch values := values.(type) {
	case *array.Int64:
		return strconv.AppendInt(dst, values.Value(row), 10)
	case *array.Date64:
		return columnar.AppendDate(dst, int64(values.Value(row)))
	case *array.Boolean:
		return strconv.AppendBool(dst, values.Value(row))
	}
	return appendEscaped(dst, values.(*array.String).Value(row))
}
