package statestore

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/zeebo/xxh3"
)

// Keys and blobs can have 16 MiB, but Kafka takes records of 1 MiB by default. So a large entry
// goes to the changelog as its pieces, in order, followed by a head:
//
//	piece  key:   the entry's operator and namespace in spacePieces; its space(1)  digest(16)  index(4)
//	       value: up to pieceBytes of the content
//	head   key:   the entry's key
//	       value: version(1)=2  key length(4)=0  content length(8)  xxh3 of the content(8)
//
// The content is the entry's value, and the digest the start of its key's SHA-256. A key that does
// not fit a record itself precedes the value in the content, and the head has a stand-in:
//
//	head   key:   the entry's operator and namespace in spaceLongKeys; its space(1)  digest(16)  xxh3 of the user key(8)
//
// Every write repeats all pieces and deletes those that are left over, so compaction keeps the
// last write whole. Tables and Pebble hold entries in one piece.
const (
	pieceBytes = 512 << 10
	// maxRecordKey lets a head fit into 1 MiB.
	maxRecordKey = 1<<20 - 256

	headVersion = 2
	headBytes   = 1 + 4 + 8 + 8
	digestBytes = 16
)

// recordFunc receives a changelog record. A nil value is a tombstone.
type recordFunc = func(partition int32, key, value []byte) error

// pieces returns the number of pieces of an entry. An absent value has length 0.
func pieces(keyLen, valueLen int) int {
	if valueLen == 0 || keyLen+valueLen <= pieceBytes {
		return 0
	}
	if keyLen > maxRecordKey {
		valueLen += keyLen
	}
	return (valueLen + pieceBytes - 1) / pieceBytes
}

// valueBound returns at least the length of the encoded value whose words end the slice.
func (t *Table) valueBound(words []uint64) int {
	l := t.family.layout
	n := 1 + 8*l.Words
	for _, ref := range words[len(words)-l.Blobs:] {
		if t.family.raw {
			return len(t.arena.whole(ref))
		}
		n += int(ref & maxString)
	}
	return n
}

// writeEntry passes fn the records that set an entry, or delete it if value is nil. The value that
// it replaces has at most wasLen bytes.
func writeEntry(fn recordFunc, partition int32, key, value []byte, wasLen int) error {
	if len(key)+max(len(value), wasLen) <= pieceBytes {
		return fn(partition, key, value)
	}
	n := pieces(len(key), len(value))
	content := value
	keyLen := 0
	if err := deletePieces(fn, partition, key, n, wasLen); err != nil {
		return err
	}
	head := key
	if len(key) > maxRecordKey {
		head = standIn(key)
		content = slices.Concat(key, value)
		keyLen = len(key)
	}
	if n == 0 {
		return fn(partition, head, value)
	}
	prefix := derivedKey(key, spacePieces)
	for i := range n {
		piece := content[i*pieceBytes : min((i+1)*pieceBytes, len(content))]
		if err := fn(partition, binary.BigEndian.AppendUint32(prefix, uint32(i)), piece); err != nil {
			return err
		}
	}
	return fn(partition, head, appendHead(nil, keyLen, content))
}

// deletePieces deletes an entry's pieces from an index on.
func deletePieces(fn recordFunc, partition int32, key []byte, from, wasLen int) error {
	to := pieces(len(key), wasLen)
	if from >= to {
		return nil
	}
	prefix := derivedKey(key, spacePieces)
	for i := from; i < to; i++ {
		if err := fn(partition, binary.BigEndian.AppendUint32(prefix, uint32(i)), nil); err != nil {
			return err
		}
	}
	return nil
}

func appendHead(dst []byte, keyLen int, content []byte) []byte {
	dst = binary.BigEndian.AppendUint32(append(dst, headVersion), uint32(keyLen))
	dst = binary.BigEndian.AppendUint64(dst, uint64(len(content)))
	return binary.BigEndian.AppendUint64(dst, xxh3.Hash(content))
}

// derivedKey returns a key in a reserved space that ends with the space and digest of a valid key.
func derivedKey(key []byte, space uint8) []byte {
	rec, _ := parseKey(key)
	digest := sha256.Sum256(key)
	derived := appendNamespace(appendFamilyPrefix(nil, string(rec.operator), space), rec.ns)
	return append(append(derived, rec.space), digest[:digestBytes]...)
}

// standIn returns the key of the head of a valid key that does not fit a record.
func standIn(key []byte) []byte {
	rec, _ := parseKey(key)
	return binary.BigEndian.AppendUint64(derivedKey(key, spaceLongKeys), xxh3.Hash(rec.user))
}

// assembly is the large entries of a view that are being restored.
type assembly struct {
	content map[int32][]byte // per partition, the pieces since the last with index 0
	// broken lists the heads whose pieces were missing. Compaction can remove pieces before it
	// removes their head, but then a later record of the same key follows.
	broken map[headKey]bool
}

type headKey struct {
	partition int32
	key       string
}

// restore applies a changelog record of the view's operator.
func (v *View) restore(partition int32, key []byte, rec recordKey, value []byte) error {
	a := &v.assembly
	if len(a.broken) > 0 {
		delete(a.broken, headKey{partition, string(key)})
	}
	switch {
	case rec.space == spacePieces:
		a.add(partition, rec.user, value)
		return nil
	case rec.space == spaceLongKeys && value == nil:
		return v.restoreLongTombstone(partition, key, rec)
	case rec.space == spaceSweeps && value == nil:
		return cmp.Or(v.restoreSwept(partition, rec), v.restoreTombstone(partition, rec))
	case value == nil:
		return v.restoreTombstone(partition, rec)
	case !isHead(value):
		return v.restoreValue(partition, rec, value)
	}
	content, keyLen, whole := a.take(partition, value)
	if !whole {
		if a.broken == nil {
			a.broken = map[headKey]bool{}
		}
		a.broken[headKey{partition, string(key)}] = true
		return nil
	}
	if keyLen > 0 {
		var err error
		if rec, err = parseKey(content[:keyLen]); err != nil {
			return err
		}
	}
	return v.restoreValue(partition, rec, content[keyLen:])
}

func isHead(value []byte) bool { return len(value) == headBytes && value[0] == headVersion }

// take removes the content of a head, which begins with keyLen bytes of its key. whole is false if a piece is missing.
func (a *assembly) take(partition int32, head []byte) (content []byte, keyLen int, whole bool) {
	content, keyLen = a.content[partition], int(binary.BigEndian.Uint32(head[1:]))
	delete(a.content, partition)
	return content, keyLen, keyLen < len(content) && bytes.Equal(head, appendHead(nil, keyLen, content))
}

// add appends a piece. The head's checksum notices any that is missing.
func (a *assembly) add(partition int32, user, piece []byte) {
	if piece == nil {
		return
	}
	if a.content == nil {
		a.content = map[int32][]byte{}
	}
	if bytes.HasSuffix(user, []byte{0, 0, 0, 0}) {
		delete(a.content, partition)
	}
	a.content[partition] = append(a.content[partition], piece...)
}

// restoreLongTombstone deletes the entry that a stand-in names, which it finds by its hash.
func (v *View) restoreLongTombstone(partition int32, key []byte, rec recordKey) error {
	if len(rec.user) != 1+digestBytes+8 {
		return fmt.Errorf("%w: a stand-in of %d bytes", errRecord, len(rec.user))
	}
	ts, tag := v.spaces[rec.user[0]], uint32(binary.BigEndian.Uint64(rec.user[1+digestBytes:]))
	if ts == nil || ts.by[rec.ns] == nil {
		return nil
	}
	t := ts.by[rec.ns]
	var found []byte
	check := func(user []byte) {
		if len(user)+len(ts.prefix)+8 > maxRecordKey && bytes.Equal(standIn(append(appendNamespace(slices.Clone(ts.prefix), t.ns), user...)), key) {
			found = bytes.Clone(user)
		}
	}
	for pos := tag & t.idx.mask; t.idx.used > 0 && t.idx.entries[pos] != 0; pos = (pos + 1) & t.idx.mask {
		if e := t.idx.entries[pos]; uint32(e>>32) == tag {
			check(t.appendKey(nil, t.row(uint32(e)-1)))
		}
	}
	err := t.eachAway(Span{Partition: partition}, func(user, _ []byte) (bool, error) { check(user); return found == nil, nil })
	if err != nil || found == nil {
		return err
	}
	return v.restoreTombstone(partition, recordKey{space: ts.space, ns: t.ns, user: found})
}

// errBroken returns the error for a view whose changelog lacked pieces.
func (v *View) errBroken() error {
	return fmt.Errorf("operator %s: the changelog has lost parts of %d large values; restore the topic, or start the pipeline under another name to read its input again", v.operator, len(v.assembly.broken))
}
