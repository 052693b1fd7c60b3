package codec

import (
	"fmt"

	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/operators/columnar"
)

// entries reads the members of the object at p, the names into keys and the values like the elements
// of a list. It returns the index after the object.
func (d *jsonDecoder) entries(keys *columnar.Buffer, v []byte, p int) (int, error) {
	if p = jsonscan.SkipSpace(v, p+1); p < len(v) && v[p] == '}' {
		return p + 1, nil
	}
	for {
		key, value, err := d.key(v, p)
		if err != nil {
			return p, err
		}
		keys.AppendBytes(key)
		end, err := d.element(v, value)
		if err != nil {
			return p, fmt.Errorf("key %s: %w", quoted(keys.Data[keys.Off[d.N]:]), err)
		}
		d.N++
		if p = jsonscan.SkipSpace(v, end); p == len(v) {
			return p, jsonscan.ErrEnd
		}
		if v[p] == '}' {
			return p + 1, nil
		}
		if v[p] != ',' {
			return p, fmt.Errorf("expected , or } after a value, found %s", quoted(v[p:]))
		}
		p = jsonscan.SkipSpace(v, p+1)
	}
}
