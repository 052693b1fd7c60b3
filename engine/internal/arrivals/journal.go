// Package arrivals records when a pipeline has read each offset of a partition, so that a rebuild or a rewind
// gives each row the time of arrival that it had. It does no I/O.
//
// A split's [Stamper] assigns the times. Each epoch commits them as a [Span], along with the split's position.
// A replay applies all spans of a partition to a [Journal], and hands that to the next Stamper.
package arrivals

import (
	"encoding/binary"
	"errors"
	"iter"
	"math"
)

// Read says that the records before offset End, back to the previous Read, arrived at Time.
type Read struct {
	End  int64
	Time int64 // microseconds
}

// Span is the reads of one partition from an offset on.
type Span struct {
	From  int64
	Reads []Read // with rising ends; their times never fall
}

// version is the first byte of an encoded span. Then come From, and the End and Time of each Read, as varints.
// An End is relative to the previous End or to From, and a Time to the previous Time.
const version = 1

// maxReads keeps an encoded span far below a broker's limit on records.
const maxReads = 10_000

// Encode yields the span in parts of a record each. A part is valid until the next.
func (s Span) Encode() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		var part []byte
		for from, reads := s.From, s.Reads; len(reads) > 0; {
			n := min(len(reads), maxReads)
			part = binary.AppendVarint(append(part[:0], version), from)
			last := Read{End: from}
			for _, r := range reads[:n] {
				part = appendRead(part, last, r)
				last = r
			}
			if !yield(part) {
				return
			}
			from, reads = last.End, reads[n:]
		}
	}
}

func appendRead(dst []byte, previous, r Read) []byte {
	dst = binary.AppendVarint(dst, r.End-previous.End)
	return binary.AppendVarint(dst, r.Time-previous.Time)
}

// cursor decodes a series of reads.
type cursor struct {
	Read
	rest []byte
}

// next moves to the following read. It returns false at the end, and if the read is malformed.
func (c *cursor) next() bool {
	records, n := binary.Varint(c.rest)
	if n <= 0 || records <= 0 || records > math.MaxInt64-c.End {
		return false
	}
	elapsed, m := binary.Varint(c.rest[n:])
	if m <= 0 {
		return false
	}
	c.End += records
	c.Time += elapsed
	c.rest = c.rest[n+m:]
	return true
}

// Journal holds the times of arrival of one unbroken range of offsets, in about five bytes for each read.
// Its times never fall. The zero Journal is empty.
type Journal struct {
	from  int64
	last  Read
	reads []byte
}

// ErrFormat means that a record is no span of a known version.
var ErrFormat = errors.New("it is damaged, or a later release has written it")

// Apply adds an encoded span. The span replaces what the journal has from its first offset on: the pipeline has read
// those records again, as after a seek. If the span leaves out offsets, or its time lies before the journal's, the
// journal begins again with it.
func (j *Journal) Apply(span []byte) error {
	if len(span) == 0 || span[0] != version {
		return ErrFormat
	}
	from, n := binary.Varint(span[1:])
	if n <= 0 || from < 0 {
		return ErrFormat
	}
	if from < j.last.End {
		j.truncate(from)
	}
	c := cursor{Read{End: from}, span[1+n:]}
	for c.next() {
		if len(j.reads) == 0 || from > j.last.End || c.Time < j.last.Time {
			*j = Journal{from: from, last: Read{End: from}}
		}
		j.add(c.Read)
		from = c.End
	}
	if len(c.rest) > 0 {
		return ErrFormat
	}
	return nil
}

func (j *Journal) add(r Read) {
	j.reads = appendRead(j.reads, j.last, r)
	j.last = r
}

func (j *Journal) cursor() cursor { return cursor{Read{End: j.from}, j.reads} }

// truncate drops the times of the offsets from end on.
func (j *Journal) truncate(end int64) {
	c := j.cursor()
	*j = Journal{from: j.from, last: Read{End: j.from}}
	for j.last.End < end && c.next() {
		j.add(Read{min(c.End, end), c.Time})
	}
}

// Covers reports whether the journal has the times of all offsets from one up to another.
func (j *Journal) Covers(from, end int64) bool {
	return from >= end || j.from <= from && end <= j.last.End
}

// Last returns the journal's last read.
func (j *Journal) Last() Read { return j.last }

// TimeOf returns the time of an offset that the journal covers.
func (j *Journal) TimeOf(offset int64) int64 {
	c := j.cursor()
	c.seek(offset)
	return c.Time
}

// seek moves forward to the read that has an offset, and reports whether there is one.
func (c *cursor) seek(offset int64) bool {
	for c.End <= offset {
		if !c.next() {
			return false
		}
	}
	return true
}
