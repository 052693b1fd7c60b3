package catalog

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/google/uuid"
)

// Limits on the registry, which every node holds in memory.
const (
	maxSubjectBytes = 512
	maxEntries      = 100_000 // versions, levels and modes
	maxBytes        = 256 << 20
)

// CheckSubject returns an error unless name can be a subject.
func CheckSubject(name string) error {
	switch {
	case name == "" || len(name) > maxSubjectBytes || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl):
		return Errorf(InvalidSubject, "A subject has 1 to %d bytes of UTF-8, without control characters", maxSubjectBytes)
	case inContext(name):
		return Errorf(InvalidSubject, "Subject %q names a context, which this registry does not support", name)
	}
	return nil
}

// Lookup returns the newest version of s.Subject that equals s.
func (c *Catalog) Lookup(s Schema, deleted bool) (*Schema, error) {
	versions, err := c.Versions(s.Subject, deleted)
	if err != nil {
		return nil, err
	}
	want, err := c.candidate(s)
	if err != nil {
		return nil, err
	}
	if found := c.among(versions, want); found != nil {
		return found, c.CheckID(found.ID)
	}
	return nil, Errorf(NoSchema, "Schema not found in subject %q", s.Subject)
}

func (c *Catalog) among(versions []*Schema, want *candidate) *Schema {
	for _, v := range slices.Backward(versions) {
		if c.equal(v, want) {
			return v
		}
	}
	return nil
}

// Register returns the version of s.Subject that equals s, and if it is new the records that add it.
// s has an ID only in the mode IMPORT.
func (c *Catalog) Register(s Schema) (*Schema, []Record, error) {
	want, err := c.candidate(s)
	if err != nil {
		return nil, nil, err
	}
	versions := c.subjects[s.Subject]
	asked := slices.DeleteFunc(live(versions), func(v *Schema) bool {
		return s.ID > 0 && (v.ID != s.ID || s.Version > 0 && v.Version != s.Version)
	})
	if found := c.among(asked, want); found != nil {
		return found, nil, c.CheckID(found.ID)
	}
	if err := cmp.Or(c.writable(s.Subject), c.room(len(want.Text))); err != nil {
		return nil, nil, err
	}
	next := 1
	if len(versions) > 0 {
		next = versions[len(versions)-1].Version + 1
	}
	if want.Version <= 0 {
		want.Version = next
	}
	switch importing := c.Mode(s.Subject) == importMode; {
	case want.Version > math.MaxInt32:
		err = Errorf(InvalidVersion, "A version is at most %d", math.MaxInt32)
	case importing && s.ID > 0:
		err = c.checkImport(want)
	case importing || s.ID > 0 || want.Version != next:
		err = Errorf(NotPermitted, "Subject %q is in the mode %s; a schema has an ID in the mode IMPORT, and only there", s.Subject, c.Mode(s.Subject))
	default:
		err = c.admit(want)
	}
	if err != nil {
		return nil, nil, err
	}
	c.assignGUID(want)
	return &want.Schema, []Record{c.put(want.slot(), &want.Schema)}, nil
}

// room returns an error unless one more entry fits.
func (c *Catalog) room(bytes int) error {
	if len(c.keys) >= maxEntries || c.bytes+bytes > maxBytes {
		return Errorf(NotPermitted, "The registry is full, at %d entries or %d MiB: delete subjects with permanent=true", maxEntries, maxBytes>>20)
	}
	return nil
}

// admit checks a new version and its compatibility. It gives it the ID of an equal schema, or else the next one.
func (c *Catalog) admit(want *candidate) error {
	if err := c.checkNew(want); err != nil {
		return err
	}
	if faults := c.faults(want, c.predecessors(want.Subject)); len(faults) > 0 {
		return Errorf(Incompatible, "The schema is incompatible with subject %q, whose level is %s: %s", want.Subject, c.Level(want.Subject), strings.Join(faults, "; "))
	}
	want.ID, want.GUID = 0, ""
	for id, versions := range c.byID {
		if (want.ID == 0 || id < want.ID) && c.equal(versions[0], want) && !c.ambiguous(id) {
			want.ID = id
		}
	}
	if want.ID == 0 && c.highest == math.MaxInt32 {
		return Errorf(NotPermitted, "The highest ID, %d, is taken: import new schemas with free IDs", c.highest)
	}
	want.ID = cmp.Or(want.ID, c.highest+1)
	return nil
}

// checkNew applies the rules that stored schemas may break, since an earlier release or another registry
// took them. Such a schema stays usable: it can join another subject, and the next version of its subject can
// keep its faults, as compatibility may demand.
func (c *Catalog) checkNew(want *candidate) error {
	faults := faultsOf(want.parsed)
	if len(faults) == 0 {
		return nil
	}
	for _, versions := range c.byID {
		if c.equal(versions[0], want) {
			return nil
		}
	}
	inherited := map[string]bool{}
	if latest, err := c.Version(want.Subject, Latest, false); err == nil {
		if p, err := c.parse(latest); err == nil {
			for _, fault := range faultsOf(p) {
				inherited[fault] = true
			}
		}
	}
	if i := slices.IndexFunc(faults, func(fault string) bool { return !inherited[fault] }); i >= 0 {
		return Errorf(InvalidSchema, "Invalid schema: %s", faults[i])
	}
	return nil
}

// checkImport refuses to give an ID, a GUID or a version a second meaning.
func (c *Catalog) checkImport(want *candidate) error {
	if want.GUID != "" {
		guid, err := uuid.Parse(want.GUID)
		if err != nil {
			return Errorf(InvalidSchema, "Invalid guid %.40q", want.GUID)
		}
		want.GUID = guid.String()
	}
	for _, other := range slices.Concat(c.byID[want.ID], c.byGUID[want.GUID]) {
		if !c.equal(other, want) {
			return Errorf(NotPermitted, "Another schema has the ID %d, or the GUID", want.ID)
		}
	}
	if old, err := c.Version(want.Subject, want.Version, true); err == nil && old.ID != want.ID {
		return Errorf(NotPermitted, "Version %d of subject %q has the ID %d", old.Version, old.Subject, old.ID)
	}
	return nil
}

// assignGUID keeps one text and one GUID for each ID, and one schema for each GUID.
func (c *Catalog) assignGUID(want *candidate) {
	if same := c.byID[want.ID]; len(same) > 0 {
		want.Text, want.GUID = same[0].Text, same[0].GUID
		return
	}
	want.GUID = cmp.Or(want.GUID, want.defaultGUID())
	if other := c.byGUID[want.GUID]; len(other) > 0 && !c.equal(other[0], want) { // one text can be Avro and JSON Schema
		want.GUID = uuid.NewString()
	}
}

// Check returns why s is incompatible with a version of s.Subject, at the subject's level. With version 0
// it returns why Register would find it incompatible.
func (c *Catalog) Check(s Schema, version int) ([]string, error) {
	want, err := c.candidate(s)
	if err != nil {
		return nil, err
	}
	if err := c.checkNew(want); err != nil {
		return nil, err
	}
	versions := live(c.subjects[s.Subject])
	switch {
	case version == Latest && len(versions) == 0, version == 0 && c.among(versions, want) != nil:
		return nil, nil
	case version == 0:
		return c.faults(want, c.predecessors(s.Subject)), nil
	}
	old, err := c.Version(s.Subject, version, false)
	if err != nil {
		return nil, err
	}
	return c.faults(want, []*Schema{old}), nil
}

// predecessors returns the versions that a new one must be compatible with.
func (c *Catalog) predecessors(subject string) []*Schema {
	versions := live(c.subjects[subject])
	if strings.HasSuffix(c.Level(subject), "_TRANSITIVE") {
		return versions
	}
	return versions[max(len(versions)-1, 0):]
}

// faults returns the incompatibilities with the newest of the versions that has any.
func (c *Catalog) faults(want *candidate, versions []*Schema) (faults []string) {
	direction := strings.TrimSuffix(c.Level(want.Subject), "_TRANSITIVE")
	if direction == "NONE" {
		return nil
	}
	for _, v := range slices.Backward(versions) {
		old, err := c.parse(v)
		if err != nil {
			return []string{fmt.Sprintf("version %d cannot be compared: %v", v.Version, err)}
		} else if v.Type != want.Type {
			return []string{fmt.Sprintf("version %d has the type %s, not %s", v.Version, v.Type, want.Type)}
		}
		if direction != "FORWARD" {
			for _, fault := range canRead(want.parsed, old) {
				faults = append(faults, fmt.Sprintf("it cannot read version %d: %s", v.Version, fault))
			}
		}
		if direction != "BACKWARD" {
			for _, fault := range canRead(old, want.parsed) {
				faults = append(faults, fmt.Sprintf("version %d cannot read it: %s", v.Version, fault))
			}
		}
		if len(faults) > 0 {
			break
		}
	}
	return faults
}
