package codec

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/bits"
	"unsafe"

	"github.com/millrace/millrace/internal/text/jsonscan"
)

// Limits of a layout. Parts beyond them are parsed each time.
const (
	maxLayoutParts = 1024
	maxLayoutBytes = 32 << 10
	maxChain       = 8 // parts in a bucket
)

// A layout starts over after it has refused this many parts, since the keys in use can change.
const maxRefused = 64 * maxLayoutParts

// layout remembers the text between the values of an object, so that keys need not be parsed.
//
//	{"ad":  "a"  ,"price":  15  , "at":  1700000000000  }
//	^part   ^value          ^      ^part
//
// Rows usually come from one program, so the part that followed last time is tried first. If fields
// are optional or in any order, the next part is found by a hash of its key.
type layout struct {
	start   layoutPart    // precedes the first part
	unknown layoutPart    // stands in for a part that was refused
	buckets []*layoutPart // by hash; the length is a power of two

	parts, bytes int
	refused      int
	parsed       int // counts the parts that were not found
}

// layoutPart is the text before a value: a brace or comma, a key and a colon, with their spaces.
type layoutPart struct {
	matcher
	next    *layoutPart // followed this one last time; never nil
	field   *jsonField  // nil unless the value is a wanted column
	ignored bool        // if field is nil: object and respelling are nil too
	object  *jsonObject // nil unless it is an object that has some
	chain   *layoutPart // in the same bucket
	key     []byte      // with its quotes, as it is written

	respelling *respelling // nil unless the key is undeclared, and has the letters of a wanted one
}

// noPart matches no text.
var noPart = &layoutPart{matcher: matcher{need: math.MaxInt / 2}}

func (l *layout) reset() {
	*l = layout{buckets: make([]*layoutPart, 16), parsed: l.parsed}
	l.start.next, l.unknown.next = noPart, noPart
}

// find returns the part at p, which follows before, or nil. At least one byte follows the part.
func (l *layout) find(before *layoutPart, v []byte, p int) *layoutPart {
	if p == len(v) || (v[p] == '{') != (before == &l.start) {
		return nil
	}
	for part := *l.bucket(v, p); part != nil; part = part.chain {
		if part.endsAt(v, p) && part.middleAt(v, p) || part.nearEndAt(v, p) {
			before.next = part
			return part
		}
	}
	return nil
}

// learn returns a part for the text that follows before, and remembers it if there is room.
func (l *layout) learn(before *layoutPart, text []byte, field *jsonField, object *jsonObject) *layoutPart {
	l.parsed++
	if !l.hasRoom(text) {
		if l.refused++; l.refused == maxRefused {
			l.reset()
		}
		l.unknown.field, l.unknown.object = field, object
		l.unknown.key = keyIn(text)
		return &l.unknown
	}
	l.parts, l.bytes = l.parts+1, l.bytes+len(text)
	if 4*l.parts > len(l.buckets) {
		l.grow()
	}
	text = bytes.Clone(text)
	before.next = &layoutPart{matcher: newMatcher(text), next: noPart, field: field, object: object, key: keyIn(text)}
	l.insert(before.next)
	return before.next
}

// keyIn returns the quoted key in the text of a part.
func keyIn(text []byte) []byte {
	return text[bytes.IndexByte(text, '"') : bytes.LastIndexByte(text, '"')+1]
}

func (l *layout) hasRoom(text []byte) bool {
	if l.parts == maxLayoutParts || l.bytes+len(text) > maxLayoutBytes {
		return false
	}
	n := 0
	for part := *l.bucket(text, 0); part != nil; part = part.chain {
		n++
	}
	return n < maxChain
}

func (l *layout) grow() {
	old := l.buckets
	l.buckets = make([]*layoutPart, 2*len(old))
	for _, part := range old {
		for part != nil {
			chain := part.chain
			l.insert(part)
			part = chain
		}
	}
}

func (l *layout) insert(part *layoutPart) {
	bucket := l.bucket(part.text, 0)
	part.chain, *bucket = *bucket, part
}

// bucket returns the bucket of the part at p. It depends only on the text between the next two quotes.
func (l *layout) bucket(v []byte, p int) **layoutPart {
	const quotes, ones, tops, golden = 0x2222222222222222, 0x0101010101010101, 0x8080808080808080, 0x9e3779b97f4a7c15
	for p++; p < len(v) && v[p] != '"' && v[p] != '}'; p++ {
	}
	if p < len(v) && v[p] == '}' { // no key follows; the next quote can be a megabyte away, for each {} of a list
		return &l.buckets[0]
	}
	hash := uint64(0)
	for p++; p < len(v); p += 8 {
		x := uint64(0)
		if p+8 <= len(v) {
			x = jsonscan.Word(v, p)
		} else {
			x = shortWord(v[p:])
		}
		if hit := ((x ^ quotes) - ones) &^ (x ^ quotes) & tops; hit != 0 {
			hash = (hash ^ x&(hit^(hit-1))) * golden
			break
		}
		hash = bits.RotateLeft64((hash^x)*golden, 32)
	}
	index, _ := bits.Mul64(hash, uint64(len(l.buckets)))
	return &l.buckets[index]
}

// shortWord is jsonscan.Word for up to eight bytes.
func shortWord(v []byte) (x uint64) {
	for i, c := range v {
		x |= uint64(c) << (8 * i & 63)
	}
	return x
}

// matcher compares a short text as two words, its first and its last eight bytes,
// which overlap if it has fewer than sixteen. That is cheaper than a call, and it
// has no branch on the length.
type matcher struct {
	need       int // bytes for the two words, and one after the text
	size       int
	lastAt     int
	head, last uint64
	mask       uint64
	text       []byte
}

func newMatcher(text []byte) matcher {
	n := min(len(text), 8)
	m := matcher{text: text, size: len(text), need: max(len(text)+1, 8), lastAt: len(text) - n, mask: 1<<(8*n) - 1}
	m.head, m.last = shortWord(text[:n]), shortWord(text[m.lastAt:])
	return m
}

// endsAt reports whether v has m.need bytes at p, and both words match. With middleAt, it finds the
// text anywhere but near the end of v. Each is small enough to be inlined.
func (m *matcher) endsAt(v []byte, p int) bool {
	return p+m.need <= len(v) && ((uncheckedWord(v, p)^m.head)|(uncheckedWord(v, p+m.lastAt)^m.last))&m.mask == 0
}

// nearEndAt reports whether the text, and a byte after it, occur at a p that is too late for endsAt.
func (m *matcher) nearEndAt(v []byte, p int) bool {
	return p+m.need > len(v) && p+m.size < len(v) && string(v[p:p+m.size]) == string(m.text)
}

func (m *matcher) middleAt(v []byte, p int) bool {
	for i := 8; i < m.lastAt; i += 8 {
		if jsonscan.Word(v, p+i) != jsonscan.Word(m.text, i) {
			return false
		}
	}
	return true
}

// uncheckedWord is jsonscan.Word without its bounds checks, which the compiler cannot prove away.
func uncheckedWord(v []byte, p int) uint64 {
	return binary.LittleEndian.Uint64((*[8]byte)(unsafe.Add(unsafe.Pointer(unsafe.SliceData(v)), p))[:])
}
