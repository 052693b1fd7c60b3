package catalog

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Records that are copied from another registry's topic can give an ID a second schema. Nothing tells which
// of the two has written a message, so such an ID is not served. The copy may also replace our record, whose key
// is only a subject and a version. So each ID's meaning has a record of its own, which survives compaction.

const meaningPrefix = "__millrace-id-"

// meaning identifies a schema by two hashes. One match suffices, since registries format a schema differently.
type meaning struct {
	Text   string `json:"text"`
	Parsed string `json:"parsed,omitempty"`
}

func meaningSlot(id int32) slot {
	return slot{Type: sealSlot.Type, Subject: fmt.Sprint(meaningPrefix, id)}
}

// CheckID returns an error if an ID has two meanings.
func (c *Catalog) CheckID(id int32) error {
	if !c.ambiguous(id) {
		return nil
	}
	return Errorf(AmbiguousID, "The ID %d stands for two different schemas, as after another registry's topic _schemas was copied into this one. "+
		"Keep one: see docs/guide/schemas.md#an-id-with-two-schemas", id)
}

// AmbiguousIDs returns the IDs that CheckID refuses, sorted.
func (c *Catalog) AmbiguousIDs() (ids []int32) {
	for id := range c.byID {
		if c.ambiguous(id) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

func (c *Catalog) ambiguous(id int32) bool {
	versions := c.byID[id]
	recorded, ok := c.meanings[id]
	return slices.ContainsFunc(versions, func(s *Schema) bool {
		if ok {
			return !c.means(s, recorded)
		}
		return s.identity.text != versions[0].identity.text && !c.means(s, c.meaningOf(versions[0]))
	})
}

// means parses s only if its text differs.
func (c *Catalog) means(s *Schema, m meaning) bool {
	return s.identity.text == m.Text || m.Parsed != "" && c.meaningOf(s).Parsed == m.Parsed
}

func (c *Catalog) meaningOf(s *Schema) meaning {
	m := meaning{Text: s.identity.text}
	if d := c.digestOf(s); d != (digest{}) {
		m.Parsed = s.hashWith(hex.EncodeToString(d[:]))
	}
	return m
}

// hashWith returns a hash of a form of the schema, and of its type and references.
func (s *Schema) hashWith(form string) string {
	return (&Schema{Text: s.Type + form, References: s.References}).defaultGUID()
}

// noteReplaced keeps the meaning of the version that s replaces, if no record has that.
func (c *Catalog) noteReplaced(s *Schema) {
	versions := c.subjects[s.Subject]
	if i, found := find(versions, s.Version); found {
		old := versions[i]
		if _, ok := c.meanings[old.ID]; !ok && (old.ID != s.ID || old.identity.text != s.identity.text) {
			c.meanings[old.ID] = c.meaningOf(old)
		}
	}
}

func (c *Catalog) applyMeaning(at slot, m *meaning) {
	number, ok := strings.CutPrefix(at.Subject, meaningPrefix)
	switch id, err := strconv.ParseInt(number, 10, 32); {
	case !ok || err != nil:
	case m == nil:
		delete(c.meanings, int32(id))
	default:
		c.meanings[int32(id)] = *m
	}
}

// recordMeanings returns the records for the IDs that our own change to next adds, removes or makes unambiguous.
func (c *Catalog) recordMeanings(next *Catalog) (records []Record) {
	for id, versions := range next.byID {
		was := c.byID[id]
		recorded, ok := c.meanings[id]
		fits := func(s *Schema) bool { return next.means(s, recorded) }
		givenUp := ok && len(versions) < len(was) && slices.ContainsFunc(was, fits) && !slices.ContainsFunc(versions, fits)
		if len(was) == 0 || givenUp {
			records = append(records, c.put(meaningSlot(id), value{Meaning: new(next.meaningOf(versions[0]))}))
		}
	}
	for id := range c.meanings {
		if len(c.byID[id]) > 0 && len(next.byID[id]) == 0 {
			records = append(records, Record{Key: c.put(meaningSlot(id), nil).Key})
		}
	}
	return records
}
