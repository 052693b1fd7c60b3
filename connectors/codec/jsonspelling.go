package codec

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors/codec/internal/spelling"
	"github.com/millrace/millrace/internal/text/jsonscan"
)

// A row that lacks price but has Price fails, since a null would make every sum wrong. The layout remembers which
// keys are such spellings, so rows without one cost nothing.

// respelling stands for the undeclared keys of an object that have the letters of wanted members.
type respelling struct {
	object  int
	members []string // the wanted keys with those letters
	row     uint64   // in which such a key last had a value
	key     []byte   // that key, with its quotes
}

// addRespelling makes the decoder notice other spellings of a wanted member.
func (d *jsonDecoder) addRespelling(object int, key string) {
	o, letters := &d.objects[object], string(spelling.AppendLetters(nil, []byte(key)))
	if letters == "" || spelling.IsReserved(key) {
		return
	}
	if o.respellings[letters] == nil {
		o.respellings[letters] = &respelling{object: object}
		d.respellings = append(d.respellings, o.respellings[letters])
	}
	o.respellings[letters].members = append(o.respellings[letters].members, key)
}

// respellingOf returns nil unless an undeclared key has the letters of a wanted member.
func (d *jsonDecoder) respellingOf(o *jsonObject, key []byte) *respelling {
	d.letters = spelling.AppendLetters(d.letters[:0], key)
	r := o.respellings[string(d.letters)]
	if r == nil || spelling.IsReserved(alias(key)) || r.object == 0 && slices.Contains(d.alsoDeclared, alias(key)) {
		return nil
	}
	return r
}

// noteRespelling notes the value at p of a part that has a respelling.
func (d *jsonDecoder) noteRespelling(part *layoutPart, v []byte, p int) {
	if jsonscan.Literal(v, p, "null") == 0 {
		r := part.respelling
		r.row, r.key = d.row, append(r.key[:0], part.key...)
		d.respelled = d.row
	}
}

// checkRespellings fails if the row has a member only in another spelling.
func (d *jsonDecoder) checkRespellings() error {
	for _, r := range d.respellings {
		o := &d.objects[r.object]
		isSeen := func(key string) bool {
			i := o.byName[key]
			return i == skipped || i > skipped && d.fields[i].seen == d.row || i < skipped && d.objects[^i].seen == d.row
		}
		if r.row == d.row && !slices.ContainsFunc(r.members, isSeen) {
			name := strings.TrimPrefix(o.name+"."+r.members[0], ".")
			return fmt.Errorf("field %s is missing; is it %s? If so, %s", name, clipped(string(r.key[1:len(r.key)-1]), 200), spelling.Advice)
		}
	}
	return nil
}
