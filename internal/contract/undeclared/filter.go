package undeclared

import (
	"bytes"
	"errors"

	"github.com/millrace/millrace/internal/text/jsonscan"
)

// maxSearched is the number of names up to which searching the text for each is quicker than walking the members.
const maxSearched = 3

// ErrNoObject is the error for a value that has no members to write.
var ErrNoObject = errors.New("the value is not a JSON object, so it has no members to write")

// Filter copies the members of JSON objects, except the members with certain names, however these are spelt.
// It is not safe for concurrent use.
type Filter struct {
	names   map[string]bool
	lengths [256]uint64 // by a name's first byte: a bit for its length modulo 64; spares most lookups in names
	quoted  [][]byte    // the names as JSON spells them without escapes
	scratch []byte
}

// NewFilter returns a filter that leaves out the members with the given names.
func NewFilter(names []string) *Filter {
	f := &Filter{names: map[string]bool{}}
	for _, name := range names {
		f.names[name] = true
		f.quoted = append(f.quoted, []byte(`"`+name+`"`))
		if name != "" {
			f.lengths[name[0]] |= 1 << (len(name) % 64)
		}
	}
	return f
}

// Append appends the members of object, on one line, to dst. dst ends in the opening brace or in a member of
// another object. A JSON null has no members. After an error, dst can have some of the members.
func (f *Filter) Append(dst, object []byte) ([]byte, error) {
	p := jsonscan.SkipSpace(object, 0)
	if jsonscan.Literal(object, p, "null") > 0 {
		return dst, nil
	}
	if p == len(object) || object[p] != '{' {
		return dst, ErrNoObject
	}
	oneLine := bytes.IndexByte(object, '\n') < 0
	if last := len(object) - 1; object[last] == '}' && f.cannotMatch(object) {
		return appendMembers(dst, object[jsonscan.SkipSpace(object, p+1):last], oneLine), nil
	}
	from, to := 0, 0 // the adjacent members that are still to be copied
	for p = jsonscan.SkipSpace(object, p+1); p < len(object) && object[p] != '}'; {
		name, end := f.member(object, p)
		switch {
		case end == 0:
			return dst, ErrNoObject
		case f.leavesOut(name):
			dst = appendMembers(dst, object[from:to], oneLine)
			from, to = 0, 0
		case from == 0:
			from, to = p, end
		default:
			to = end
		}
		if p = jsonscan.SkipSpace(object, end); p < len(object) && object[p] == ',' {
			p = jsonscan.SkipSpace(object, p+1)
		}
	}
	return appendMembers(dst, object[from:to], oneLine), nil
}

// cannotMatch reports whether a quick search shows that the text has none of the names, at any depth.
func (f *Filter) cannotMatch(text []byte) bool {
	if len(f.quoted) > maxSearched || bytes.IndexByte(text, '\\') >= 0 {
		return false
	}
	for _, name := range f.quoted {
		if contains(text, name) {
			return false
		}
	}
	return true
}

// contains reports whether text has a quoted name. It looks for both quotes and the first letter, at eight places at
// once; bytes.Contains alone would stop at every quote.
func contains(text, quoted []byte) bool {
	const ones, tops = 0x0101010101010101, 0x8080808080808080
	last, letter := len(quoted)-1, ones*uint64(quoted[1])
	p := 0
	for ; p+last+8 <= len(text); p += 8 {
		x := (jsonscan.Word(text, p) ^ ones*'"') | (jsonscan.Word(text, p+1) ^ letter) | (jsonscan.Word(text, p+last) ^ ones*'"')
		if (x-ones)&^x&tops != 0 && bytes.Contains(text[p:p+last+8], quoted) {
			return true
		}
	}
	return bytes.Contains(text[p:], quoted)
}

// member returns the name of the member at p, and the index after its value, or 0 if the text is no member.
// The name is valid until the next call.
func (f *Filter) member(v []byte, p int) (name []byte, end int) {
	if v[p] != '"' {
		return nil, 0
	}
	if quote, ok := jsonscan.PlainString(v, p+1); ok {
		name, p = v[p+1:quote], quote+1
	} else {
		var err error
		if f.scratch, p, err = jsonscan.Unescape(f.scratch[:0], v, p+1); err != nil {
			return nil, 0
		}
		name = f.scratch
	}
	if p = jsonscan.SkipSpace(v, p); p == len(v) || v[p] != ':' {
		return nil, 0
	}
	if p = jsonscan.SkipSpace(v, p+1); p == len(v) {
		return nil, 0
	}
	if end = jsonscan.SkipPlain(v, p); end > 0 {
		return name, end
	}
	end, err := jsonscan.SkipValue(v, p)
	if err != nil {
		return nil, 0
	}
	return name, end
}

func (f *Filter) leavesOut(name []byte) bool {
	return (len(name) == 0 || f.lengths[name[0]]>>(len(name)%64)&1 != 0) && f.names[string(name)]
}

// appendMembers appends the text of adjacent members. Unless it is on one line, it loses its spaces.
func appendMembers(dst, members []byte, oneLine bool) []byte {
	if len(members) == 0 {
		return dst
	}
	if dst[len(dst)-1] != '{' {
		dst = append(dst, ',')
	}
	if oneLine {
		return append(dst, members...)
	}
	for p := 0; p < len(members); {
		end := p + 1
		if members[p] == '"' {
			end = max(end, jsonscan.SkipString(members, end))
		}
		dst = append(dst, members[p:end]...)
		p = jsonscan.SkipSpace(members, end)
	}
	return dst
}
