package statestore

import "fmt"

// Rename returns a function that takes the records of View.Entries, and passes them to put as those of the
// operators that names gives for theirs. It fails for a record of any other operator.
func Rename(names map[string]string, put func(partition int32, key, value []byte) error) func(partition int32, key, value []byte) error {
	var large assembly // the keys of pieces derive from the name, so a large entry is cut anew
	var renamed []byte
	return func(partition int32, key, value []byte) error {
		rec, err := parseKey(key)
		switch {
		case err != nil:
			return err
		case rec.space == spacePieces:
			large.add(partition, rec.user, value)
			return nil
		case isHead(value):
			content, keyLen, whole := large.take(partition, value)
			if !whole {
				return fmt.Errorf("%w: a large entry of operator %s lacks pieces", errRecord, rec.operator)
			}
			value = content[keyLen:]
			if keyLen > 0 {
				if rec, err = parseKey(content[:keyLen]); err != nil {
					return err
				}
			}
		}
		name, ok := names[string(rec.operator)]
		if !ok {
			return fmt.Errorf("statestore: operator %s has no new name", rec.operator)
		}
		renamed = append(appendNamespace(appendFamilyPrefix(renamed[:0], name, rec.space), rec.ns), rec.user...)
		return writeEntry(put, partition, renamed, value, 0)
	}
}
