package join

import (
	"bytes"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// This file serves reads by key from outside the pipeline: of a join's result, or of the table that a stream-table join
// holds.

// ReadKey implements operators.KeyReader. The key is the `on` values, since state is partitioned by
// them, or a longer key from ListKeys.
func (j *tablesJoin) ReadKey(partition int32, key []byte, out operators.Output) error {
	on := key[:columnar.KeyLen(key, j.onKinds)]
	many := statestore.Prefixed(partition, key)
	if len(on) < len(key) && !j.counted[1] {
		many = table.OneKey(partition, key)
	}
	return j.scan(many, table.OneKey(partition, on), out)
}

// ListKeys implements operators.KeyReader. Any number of rows can share their `on` values, so it lists the longer state
// key of each row. In a full join in which `on` is the key of both tables, it lists the `on` values.
func (j *tablesJoin) ListKeys(partition int32, from []byte, limit int) ([][]byte, error) {
	if j.counted[1] {
		return j.listBoth(partition, from, limit)
	}
	if !j.full {
		return verb.LeastKeys(partition, from, limit, j.tables[j.many])
	}
	keys, err := verb.LeastKeys(partition, from, 2*limit, j.tables[:]...) // each key can be on both sides
	for i, key := range keys {
		keys[i] = key[:columnar.KeyLen(key, j.onKinds)]
	}
	keys = slices.CompactFunc(keys, bytes.Equal)
	return keys[:min(len(keys), limit)], err
}

// listBoth lists the state keys of both sides. If a key of one side is a prefix of a key of the other side, only the
// prefix is listed, and a read of it covers both.
func (j *tablesJoin) listBoth(partition int32, from []byte, limit int) (keys [][]byte, err error) {
	for len(keys) < limit {
		more, err := verb.LeastKeys(partition, from, limit-len(keys), j.tables[:]...)
		if err != nil || len(more) == 0 {
			return keys, err
		}
		for _, key := range more {
			if len(keys) == 0 || !bytes.HasPrefix(key, keys[len(keys)-1]) {
				keys = append(keys, key)
			}
		}
		if from = statestore.AfterPrefix(keys[len(keys)-1]); from == nil {
			break
		}
	}
	return keys, nil
}

// ReadKey implements operators.KeyReader, as for a tablesJoin.
func (j *existenceJoin) ReadKey(partition int32, key []byte, out operators.Output) error {
	if columnar.KeyLen(key, j.onKinds) < len(key) {
		return j.scan(table.OneKey(partition, key), out)
	}
	return j.scan(statestore.Prefixed(partition, key), out)
}

// ListKeys implements operators.KeyReader. It lists the left rows one by one.
func (j *existenceJoin) ListKeys(partition int32, from []byte, limit int) ([][]byte, error) {
	return verb.LeastKeys(partition, from, limit, j.left)
}

// Only a join that is partitioned by its table's whole key can serve reads by that key.
type (
	keyedLookup   struct{ *lookupJoin }
	keyedTemporal struct{ *temporalJoin }
	keyedCommit   struct{ *commitJoin }
)

// HeldTable implements operator.TableHolder.
func (j keyedLookup) HeldTable(int) operators.KeyReader { return j.rows }

// HeldTable implements operator.TableHolder.
func (j keyedTemporal) HeldTable(int) operators.KeyReader { return j.versions.Reader() }

// HeldTable implements operator.TableHolder.
func (j keyedCommit) HeldTable(int) operators.KeyReader { return j.versions.Reader() }
