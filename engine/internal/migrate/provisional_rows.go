package migrate

import (
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/millrace/millrace/engine/internal/ledger"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/statestore"
)

// Release 01e7e26 had no ledgers. Its end-of-input flush wrote the hashes of each sink's rows to the splits topic, under
// the keys provisional/SINK/N. Only the records of a sink's newest epoch are valid; later releases added an empty one.
type provisionalRecord struct {
	Epoch uint64
	Rows  []byte // hashes, 8 bytes each, little endian
}

// fillLedgers moves the provisional rows into the sinks' ledgers.
func fillLedgers(_ context.Context, p *Pipeline) error {
	rows, err := takeProvisionalRows(p)
	if err != nil || len(rows) == 0 {
		return err
	}
	partitions := make([]int32, p.Plan.Graph.Options.StatePartitions)
	for i := range partitions {
		partitions[i] = int32(i)
	}
	store, err := statestore.Open(statestore.Options{
		FS: vfs.Memory(), Dir: "/ledgers", Budget: statestore.NewBudget(math.MaxInt64),
		Identity: statestore.Identity{Pipeline: p.Plan.Graph.Name, Partitions: int32(len(partitions))},
	})
	if err != nil {
		return err
	}
	task, err := store.Task(partitions)
	if err == nil {
		err = writeLedgers(p, task, rows)
	}
	p.Record.Ledgers = true
	return errors.Join(err, store.Close())
}

// takeProvisionalRows deletes the provisional records. It returns the copies of each row, by sink and hash.
func takeProvisionalRows(p *Pipeline) (map[string]map[uint64]int, error) {
	rows, newest := map[string]map[uint64]int{}, map[string]uint64{}
	for key := range p.Records {
		rest, isProvisional := strings.CutPrefix(key, "provisional/")
		if !isProvisional {
			continue
		}
		var r provisionalRecord
		if err := p.Old(key, &r); err != nil {
			return nil, err
		}
		delete(p.Records, key)
		sink, _, _ := strings.Cut(rest, "/")
		if r.Epoch > newest[sink] {
			newest[sink], rows[sink] = r.Epoch, map[uint64]int{}
		}
		for hashes := r.Rows; r.Epoch == newest[sink] && len(hashes) >= 8; hashes = hashes[8:] {
			rows[sink][binary.LittleEndian.Uint64(hashes)]++
		}
	}
	maps.DeleteFunc(rows, func(_ string, copies map[uint64]int) bool { return len(copies) == 0 })
	return rows, nil
}

func writeLedgers(p *Pipeline, task *statestore.Task, rows map[string]map[uint64]int) error {
	book, err := ledger.Open(task.View(ledger.StateName))
	if err != nil {
		return err
	}
	for sink, copies := range rows {
		if err := book.Stream(sink, 0).Add(copies); err != nil {
			return err
		}
	}
	return task.Changes(func(partition int32, key, value []byte) error {
		p.Append(partition, slices.Clone(key), slices.Clone(value))
		return nil
	})
}
