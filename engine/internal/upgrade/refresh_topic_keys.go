package upgrade

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/statestore"
)

// topicKeys is a set of keys of a compacted topic, each with its partition. It may be larger than memory.
type topicKeys struct {
	bag     *statestore.Bag
	scratch []byte
}

// read adds each live key of a topic for which ours reports true.
func (k *topicKeys) read(ctx context.Context, log *committed.Log, topic string, ours func(key []byte) (bool, error)) error {
	n, err := log.Partitions(ctx, topic)
	if err == nil {
		err = log.ReadTopic(ctx, topic, make([]int64, n), func(partition int32, key, value []byte) error {
			switch mine, err := ours(key); {
			case !mine || err != nil:
				return err
			case value == nil:
				return k.remove(partition, key)
			}
			return k.bag.Add(k.encode(partition, key), 1)
		})
	}
	if err != nil {
		return fmt.Errorf("read the keys of %s: %w", topic, err)
	}
	return nil
}

func (k *topicKeys) remove(partition int32, key []byte) error {
	return k.bag.Remove(k.encode(partition, key))
}

// each calls do for every key, until it fails.
func (k *topicKeys) each(do func(partition int32, key []byte) error) error {
	var failed error
	err := k.bag.Each(nil, func(key []byte) bool {
		failed = do(int32(binary.BigEndian.Uint32(key)), key[4:])
		return failed == nil
	})
	return cmp.Or(failed, err)
}

func (k *topicKeys) encode(partition int32, key []byte) []byte {
	k.scratch = append(binary.BigEndian.AppendUint32(k.scratch[:0], uint32(partition)), key...)
	return k.scratch
}
