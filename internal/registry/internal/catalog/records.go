package catalog

import (
	"bytes"
	"cmp"
	"crypto/md5"
	"encoding/binary"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/google/uuid"
)

// Keys and values are JSON, as Confluent's registry writes them:
//
//	{"keytype":"SCHEMA","subject":"s","version":1,"magic":1}   a Schema
//	{"keytype":"CONFIG","subject":"s","magic":0}               {"compatibilityLevel":"FULL"}; a null subject is the default
//	{"keytype":"MODE","subject":"s","magic":0}                 {"mode":"IMPORT"}; likewise
//	{"keytype":"DELETE_SUBJECT","subject":"s","magic":0}       {"version":3} soft-deletes up to 3; only read
//	{"keytype":"CLEAR_SUBJECT","subject":"s","magic":0}        removes the soft-deleted versions; only read
//	{"keytype":"NOOP","subject":"__millrace","magic":0}        {"highestId":7}: the seal, which other registries skip
//	{"keytype":"NOOP","subject":"__millrace-id-7","magic":0}   {"meaning":{…}}: hashes of the schema that has the ID
const (
	schemaKey = "SCHEMA"
	configKey = "CONFIG"
	modeKey   = "MODE"
	deleteKey = "DELETE_SUBJECT"
	clearKey  = "CLEAR_SUBJECT"
)

// sealSlot ends each of our transactions. It keeps the highest ID through hard deletes and compaction, and
// shows that no other registry has written since.
var sealSlot = slot{Type: "NOOP", Subject: "__millrace"}

// Record is a record of the topic. Value is nil in a tombstone.
type Record struct{ Key, Value []byte }

// slot is what a key means. Registries spell one slot in several ways, which compaction tells apart.
type slot struct {
	Type    string `json:"keytype"`
	Subject string `json:"subject"`
	Version int    `json:"version"`
}

// value is the value of any record but a schema's.
type value struct {
	Subject string   `json:"subject,omitempty"`
	Level   string   `json:"compatibilityLevel,omitempty"`
	Mode    string   `json:"mode,omitempty"`
	Version int      `json:"version,omitempty"`
	Highest int32    `json:"highestId,omitempty"`
	Meaning *meaning `json:"meaning,omitempty"`
}

// Apply returns the catalog after more records. Like other registries it skips those that it does not understand.
func (c *Catalog) Apply(records []Record) *Catalog {
	if len(records) == 0 {
		return c
	}
	next := *c
	next.subjects = clone(c.subjects)
	next.byID = clone(c.byID)
	next.meanings = clone(c.meanings)
	next.byGUID = clone(c.byGUID)
	next.settings, next.keys = clone(c.settings), clone(c.keys)
	for _, r := range records {
		next.apply(r)
	}
	return &next
}

// clone copies a map, but not its slices: those are replaced, never modified.
func clone[K comparable, V any](m map[K]V) map[K]V {
	if m == nil {
		return map[K]V{}
	}
	return maps.Clone(m)
}

func (c *Catalog) apply(r Record) {
	var at slot
	var v value
	err := json.Unmarshal(r.Key, &at)
	if err == nil && r.Value != nil && at.Type != schemaKey {
		err = json.Unmarshal(r.Value, &v)
	}
	c.foreign = at != sealSlot
	if err != nil || inContext(at.Subject) { // a context has IDs of its own
		return
	}
	switch at.Type {
	case schemaKey:
		c.applySchema(at, r)
	case configKey, modeKey:
		c.noteKey(at, r)
		if c.settings[at] = cmp.Or(v.Level, v.Mode); c.settings[at] == "" {
			delete(c.settings, at)
		}
	case deleteKey:
		for _, s := range c.subjects[at.Subject] {
			if s.Version <= v.Version {
				c.replace(s.slot(), s.softDeleted())
			}
		}
	case clearKey:
		for subject, versions := range c.subjects {
			for _, s := range versions {
				if r.Value != nil && s.Deleted && cmp.Or(at.Subject, subject) == subject {
					c.replace(s.slot(), nil)
				}
			}
		}
	case sealSlot.Type:
		c.highest = max(c.highest, v.Highest)
		c.applyMeaning(at, v.Meaning)
	}
}

func inContext(subject string) bool { return strings.HasPrefix(subject, ":.") }

func (c *Catalog) applySchema(at slot, r Record) {
	c.noteKey(at, r)
	s := &Schema{identity: &identity{}}
	if r.Value == nil {
		c.replace(at, nil)
	} else if json.Unmarshal(r.Value, s) == nil {
		s.Subject = at.Subject
		s.Version = at.Version
		s.Type = cmp.Or(s.Type, avro)
		s.GUID = strings.ToLower(s.GUID)
		s.Metadata, s.RuleSet = unlessEmpty(s.Metadata), unlessEmpty(s.RuleSet)
		if s.GUID == "" {
			s.GUID = s.defaultGUID()
		}
		c.highest = max(c.highest, s.ID)
		s.identity.text = s.hashWith(s.Text)
		c.noteReplaced(s)
		c.replace(at, s)
	}
}

// unlessEmpty returns nil for null, and for an object whose members are all null or empty.
func unlessEmpty(raw json.RawMessage) json.RawMessage {
	var members map[string]json.RawMessage
	if json.Unmarshal(raw, &members) != nil {
		return raw
	}
	for _, m := range members {
		if len(bytes.Trim(m, "[]{} ")) > 0 && string(m) != "null" {
			return raw
		}
	}
	return nil
}

func (c *Catalog) noteKey(at slot, r Record) {
	keys := slices.DeleteFunc(slices.Clone(c.keys[at]), func(k string) bool { return k == string(r.Key) })
	if r.Value != nil {
		keys = append(keys, string(r.Key))
	}
	set(c.keys, at, keys)
}

// replace puts s in a slot, or with nil empties it.
func (c *Catalog) replace(at slot, s *Schema) {
	versions := slices.Clone(c.subjects[at.Subject])
	i, found := find(versions, at.Version)
	if found {
		old := versions[i]
		isOld := func(s *Schema) bool { return s == old }
		set(c.byID, old.ID, slices.DeleteFunc(slices.Clone(c.byID[old.ID]), isOld))
		set(c.byGUID, old.GUID, slices.DeleteFunc(slices.Clone(c.byGUID[old.GUID]), isOld))
		versions, c.bytes = slices.Delete(versions, i, i+1), c.bytes-len(old.Text)
	}
	if s != nil {
		c.byID[s.ID], c.byGUID[s.GUID] = append(slices.Clip(c.byID[s.ID]), s), append(slices.Clip(c.byGUID[s.GUID]), s)
		versions, c.bytes = slices.Insert(versions, i, s), c.bytes+len(s.Text)
	}
	set(c.subjects, at.Subject, versions)
}

func set[K comparable, V any](m map[K][]V, key K, list []V) {
	m[key] = list
	if len(list) == 0 {
		delete(m, key)
	}
}

// Seal returns a change followed by the records that must end its transaction.
func (c *Catalog) Seal(change []Record) []Record {
	next := c.Apply(change)
	return append(slices.Concat(change, c.recordMeanings(next)), c.put(sealSlot, value{Highest: next.highest}))
}

// put returns the record that fills a slot, under the key that it has.
func (c *Catalog) put(at slot, v any) Record {
	if keys := c.keys[at]; len(keys) > 0 {
		return Record{[]byte(keys[len(keys)-1]), marshal(v)}
	}
	key := struct {
		Type    string  `json:"keytype"`
		Subject *string `json:"subject"`
		Version int     `json:"version,omitempty"`
		Magic   int     `json:"magic"`
	}{Type: at.Type, Version: at.Version}
	if at.Subject != "" {
		key.Subject = &at.Subject
	}
	if at.Type == schemaKey {
		key.Magic = 1
	}
	return Record{marshal(key), marshal(v)}
}

// remove returns a tombstone for every key of a slot. Any other spelling would leave a record for
// compaction to keep, which would come back to life once the tombstone expires.
func (c *Catalog) remove(at slot) (tombstones []Record) {
	for _, key := range c.keys[at] {
		tombstones = append(tombstones, Record{Key: []byte(key)})
	}
	return tombstones
}

func marshal(v any) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(v) // our own types always encode
	return bytes.TrimSpace(b.Bytes())
}

func (s *Schema) slot() slot { return slot{schemaKey, s.Subject, s.Version} }

func (s *Schema) softDeleted() *Schema {
	deleted := *s
	deleted.Deleted = true
	return &deleted
}

// defaultGUID is the GUID that Confluent's registry derives from a schema without metadata and rules.
func (s *Schema) defaultGUID() string {
	content := []byte(s.Text)
	for _, r := range s.References {
		content = binary.BigEndian.AppendUint32(append(content, r.Name+r.Subject...), uint32(r.Version))
	}
	return uuid.UUID(md5.Sum(slices.Concat(content, s.Metadata, s.RuleSet))).String()
}
