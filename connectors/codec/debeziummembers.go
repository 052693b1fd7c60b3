package codec

import (
	"fmt"

	"github.com/millrace/millrace/internal/text/jsonscan"
)

// members iterates over the object at p. After next, p is at the member's value, and the caller
// must advance it past the value. At the end, p is the index after the object.
type members struct {
	v      []byte
	p      int
	key    []byte // still escaped
	inside bool
	err    error
}

func (m *members) next() bool {
	v := m.v
	if !m.inside {
		m.inside = true
		m.p = jsonscan.SkipSpace(v, m.p+1)
		if m.p < len(v) && v[m.p] == '}' {
			m.p++
			return false
		}
	} else {
		m.p = jsonscan.SkipSpace(v, m.p)
		switch {
		case m.p == len(v):
			return m.fail(jsonscan.ErrEnd)
		case v[m.p] == '}':
			m.p++
			return false
		case v[m.p] != ',':
			return m.fail(fmt.Errorf("expected , or } after a value, found %s", quoted(v[m.p:])))
		}
		m.p = jsonscan.SkipSpace(v, m.p+1)
	}
	if m.p == len(v) {
		return m.fail(jsonscan.ErrEnd)
	}
	if v[m.p] != '"' {
		return m.fail(fmt.Errorf("expected a quoted key, found %s", quoted(v[m.p:])))
	}
	end := jsonscan.SkipString(v, m.p+1)
	if end == 0 {
		return m.fail(jsonscan.ErrUnclosed)
	}
	m.key = v[m.p+1 : end-1]
	if m.p = jsonscan.SkipSpace(v, end); m.p == len(v) || v[m.p] != ':' {
		return m.fail(fmt.Errorf("expected a colon after the key %s", quoted(m.key)))
	}
	if m.p = jsonscan.SkipSpace(v, m.p+1); m.p == len(v) {
		return m.fail(jsonscan.ErrEnd)
	}
	return true
}

func (m *members) fail(err error) bool {
	m.err = at(m.p, err)
	return false
}

// onlySpace returns an error if anything but whitespace follows p.
func onlySpace(v []byte, p int) error {
	if p = jsonscan.SkipSpace(v, p); p != len(v) {
		return at(p, fmt.Errorf("unexpected text after the object: %s", quoted(v[p:])))
	}
	return nil
}
