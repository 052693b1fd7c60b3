package verb

import (
	"bytes"
	"slices"

	"github.com/millrace/millrace/statestore"
)

// LeastKeys implements operators.KeyReader.ListKeys for keys that are in any table of some families.
func LeastKeys(partition int32, from []byte, limit int, families ...*statestore.Tables) (keys [][]byte, err error) {
	var c statestore.Cursor
	span := statestore.Span{Partition: partition, From: from, Limit: limit}
	for _, family := range families {
		for _, ns := range family.Namespaces(nil) {
			for c.Open(family.Lookup(ns), span); c.Next(); {
				for _, s := range c.Slots {
					keys = append(keys, c.Page.Key([]byte{}, s))
				}
			}
			if c.Err() != nil {
				return nil, c.Err()
			}
			if keys = least(keys, limit); len(keys) == limit {
				span.To = keys[limit-1]
			}
		}
	}
	return keys, nil
}

// least sorts keys, and returns up to limit distinct ones.
func least(keys [][]byte, limit int) [][]byte {
	slices.SortFunc(keys, bytes.Compare)
	keys = slices.CompactFunc(keys, bytes.Equal)
	return keys[:min(len(keys), limit)]
}
