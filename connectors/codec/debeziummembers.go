package codec

import "fmt"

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
		m.p = skipSpace(v, m.p+1)
		if m.p < len(v) && v[m.p] == '}' {
			m.p++
			return false
		}
	} else {
		m.p = skipSpace(v, m.p)
		switch {
		case m.p == len(v):
			return m.fail(errEnd)
		case v[m.p] == '}':
			m.p++
			return false
		case v[m.p] != ',':
			return m.fail(fmt.Errorf("expected , or } after a value, found %s", quoted(v[m.p:])))
		}
		m.p = skipSpace(v, m.p+1)
	}
	if m.p == len(v) {
		return m.fail(errEnd)
	}
	if v[m.p] != '"' {
		return m.fail(fmt.Errorf("expected a quoted key, found %s", quoted(v[m.p:])))
	}
	end := skipString(v, m.p+1)
	if end == 0 {
		return m.fail(errUnclosed)
	}
	m.key = v[m.p+1 : end-1]
	if m.p = skipSpace(v, end); m.p == len(v) || v[m.p] != ':' {
		return m.fail(fmt.Errorf("expected a colon after the key %s", quoted(m.key)))
	}
	if m.p = skipSpace(v, m.p+1); m.p == len(v) {
		return m.fail(errEnd)
	}
	return true
}

func (m *members) fail(err error) bool {
	m.err = at(m.p, err)
	return false
}

// onlySpace returns an error if anything but whitespace follows p.
func onlySpace(v []byte, p int) error {
	if p = skipSpace(v, p); p != len(v) {
		return at(p, fmt.Errorf("unexpected text after the object: %s", quoted(v[p:])))
	}
	return nil
}
