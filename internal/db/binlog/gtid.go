package binlog

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"sort"
	"strconv"
	"strings"
)

var validTag = regexp.MustCompile(`^[a-z_][a-z0-9_]{0,31}$`)

// series is what numbers its transactions: a UUID and a tag on MySQL, a domain on MariaDB.
type series struct {
	uuid   [16]byte
	tag    string
	domain int64 // or noDomain
}

const noDomain = -1

func (s series) mariaDB() bool { return s.domain != noDomain }

func (s series) compare(t series) int {
	return cmp.Or(cmp.Compare(s.domain, t.domain), bytes.Compare(s.uuid[:], t.uuid[:]), strings.Compare(s.tag, t.tag))
}

// GTID names a transaction, on every server that has it.
type GTID struct {
	series
	server uint32 // on MariaDB
	number uint64
}

func (g GTID) String() string { return string(g.Append(nil)) }

// Append appends the GTID as its server prints it.
func (g GTID) Append(b []byte) []byte {
	if g.mariaDB() {
		b = append(strconv.AppendInt(b, g.domain, 10), '-')
		b = append(strconv.AppendUint(b, uint64(g.server), 10), '-')
	} else {
		b = append(appendUUID(b, g.uuid), ':')
		if g.tag != "" {
			b = append(append(b, g.tag...), ':')
		}
	}
	return strconv.AppendUint(b, g.number, 10)
}

func appendUUID(b []byte, id [16]byte) []byte {
	b = hex.AppendEncode(b, id[:4])
	for _, group := range [][]byte{id[4:6], id[6:8], id[8:10], id[10:]} {
		b = hex.AppendEncode(append(b, '-'), group)
	}
	return b
}

// span is the transactions of a series from first up to a GTID. On MariaDB first is 0.
type span struct {
	GTID
	first uint64
}

// Set is a set of transactions. The zero value is empty. Copies share memory, so Clone one before Add.
//
// MariaDB orders the transactions of a domain, so a set with one has all those with lower numbers, from any server.
type Set struct {
	spans []span // sorted, and not touching
}

// IsZero reports whether the set is empty.
func (s Set) IsZero() bool { return len(s.spans) == 0 }

// Clone returns a copy with its own memory.
func (s Set) Clone() Set { return Set{slices.Clone(s.spans)} }

// search returns the index of the first span that does not end before a transaction.
func (s Set) search(in series, number uint64) int {
	return sort.Search(len(s.spans), func(i int) bool { return cmp.Or(s.spans[i].compare(in), cmp.Compare(s.spans[i].number, number)) >= 0 })
}

// beginsBy reports whether the span i is of a series, and begins no later than a number.
func (s Set) beginsBy(i int, in series, number uint64) bool {
	return i < len(s.spans) && s.spans[i].series == in && s.spans[i].first <= number
}

func (s Set) lacks(p span) bool { return !s.beginsBy(s.search(p.series, p.number), p.series, p.first) }

// Contains reports whether the set has a transaction.
func (s Set) Contains(g GTID) bool { return !s.lacks(span{g, g.number}) }

// Covers reports whether s has every transaction of t.
func (s Set) Covers(t Set) bool { return !slices.ContainsFunc(t.spans, s.lacks) }

// Add adds a transaction in place.
func (s *Set) Add(g GTID) { s.add(span{g, g.number}) }

func (s *Set) add(p span) {
	if p.mariaDB() {
		p.first = 0
	}
	from := s.search(p.series, max(p.first, 1)-1)
	to := from
	for ; s.beginsBy(to, p.series, p.number+1); to++ {
		p.first = min(p.first, s.spans[to].first)
		if s.spans[to].number >= p.number {
			p.GTID = s.spans[to].GTID
		}
	}
	s.spans = slices.Replace(s.spans, from, to, p)
}

// Union returns the transactions of either set, in new memory.
func (s Set) Union(t Set) Set {
	either := s.Clone()
	for _, p := range t.spans {
		either.add(p)
	}
	return either
}

// Intersect returns the transactions of both sets, in new memory.
func (s Set) Intersect(t Set) (both Set) {
	for _, p := range s.spans {
		for i := t.search(p.series, p.first); t.beginsBy(i, p.series, p.number); i++ {
			common := span{p.GTID, max(p.first, t.spans[i].first)}
			if t.spans[i].number < p.number {
				common.GTID = t.spans[i].GTID
			}
			both.spans = append(both.spans, common)
		}
	}
	return both
}

// before returns the set without g and the later transactions of its series.
func (s Set) before(g GTID) (earlier Set) {
	for _, p := range s.spans {
		if p.series == g.series && p.number >= g.number {
			p.server, p.number = g.server, max(g.number, 1)-1
		}
		if p.number >= max(p.first, 1) {
			earlier.spans = append(earlier.spans, p)
		}
	}
	return earlier
}

// String returns the set as its server reads it.
func (s Set) String() string {
	var b []byte
	for i, p := range s.spans {
		switch {
		case p.mariaDB():
			b = p.Append(append(b, ','))
			continue
		case i > 0 && s.spans[i-1].series == p.series:
			b = fmt.Appendf(b, ":%d", p.first)
		default:
			b = GTID{series: p.series, number: p.first}.Append(append(b, ','))
		}
		if p.number > p.first {
			b = fmt.Appendf(b, "-%d", p.number)
		}
	}
	return strings.TrimPrefix(string(b), ",")
}

// MarshalText implements encoding.TextMarshaler.
func (s Set) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText reads a set of MySQL or of MariaDB.
func (s *Set) UnmarshalText(text []byte) error {
	*s = Set{}
	return parseSpans(string(text), s.add)
}

func parseSpans(text string, add func(span)) error {
	for item := range strings.FieldsSeq(strings.ReplaceAll(text, ",", " ")) {
		if !parseMariaDB(item, add) && !parseMySQL(item, add) {
			return fmt.Errorf("%.100q is not a set of GTIDs", item)
		}
	}
	return nil
}

// parseMariaDB reads domain-server-number.
func parseMariaDB(text string, add func(span)) bool {
	var g GTID
	if _, err := fmt.Sscanf(text+";", "%d-%d-%d;", &g.domain, &g.server, &g.number); err != nil || g.domain < 0 || g.String() != text {
		return false
	}
	add(span{GTID: g})
	return true
}

// parseMySQL reads a UUID with ranges and tags, as in uuid:1-5:7:tag:1-2.
func parseMySQL(text string, add func(span)) bool {
	id, rest, _ := strings.Cut(strings.ToLower(text), ":")
	uuid, err := hex.DecodeString(strings.ReplaceAll(id, "-", ""))
	if err != nil || len(uuid) != 16 {
		return false
	}
	in := series{uuid: [16]byte(uuid), domain: noDomain}
	for part := range strings.SplitSeq(rest, ":") {
		if validTag.MatchString(part) {
			in.tag = part
			continue
		}
		from, to, _ := strings.Cut(part, "-")
		first, badFirst := strconv.ParseUint(from, 10, 63)
		last, badLast := strconv.ParseUint(cmp.Or(to, from), 10, 63)
		if badFirst != nil || badLast != nil || first == 0 || last < first {
			return false
		}
		add(span{GTID{series: in, number: last}, first})
	}
	return true
}

// encode returns a set of MySQL for COM_BINLOG_DUMP_GTID. Servers before 8.3 know only the format without tags.
func (s Set) encode() []byte {
	const tagFormat = 1<<56 | 1
	tagged := slices.ContainsFunc(s.spans, func(p span) bool { return p.tag != "" })
	b := make([]byte, 8)
	count := uint64(0)
	le := binary.LittleEndian
	for i := 0; i < len(s.spans); count++ {
		in := s.spans[i].series
		b = append(b, in.uuid[:]...)
		if tagged {
			b = append(append(b, byte(len(in.tag)<<1)), in.tag...)
		}
		end := max(s.search(in, 1<<63), i+1)
		for b = le.AppendUint64(b, uint64(end-i)); i < end; i++ {
			b = le.AppendUint64(le.AppendUint64(b, s.spans[i].first), s.spans[i].number+1)
		}
	}
	if tagged {
		count = count<<8 | tagFormat
	}
	le.PutUint64(b, count)
	return b
}
