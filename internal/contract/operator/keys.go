package operator

import (
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/statestore"
)

// ReadAllKeys emits the rows of all keys in a state partition.
func ReadAllKeys(r operators.KeyReader, partition int32, out operators.Output) error {
	const page = 16384 // listing can take a pass over the partition
	for from := []byte(nil); ; {
		keys, err := r.ListKeys(partition, from, page)
		if err != nil {
			return err
		}
		for _, key := range keys {
			if err := r.ReadKey(partition, key, out); err != nil {
				return err
			}
			from = statestore.AfterPrefix(key)
		}
		if len(keys) < page || from == nil {
			return nil
		}
	}
}
