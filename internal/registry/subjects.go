package registry

import (
	"cmp"
	"slices"

	"github.com/millrace/millrace/internal/registry/internal/catalog"
)

// schema reads a schema for the path's subject from the body. An error could quote its references, so the
// caller must be able to read them.
func (c *call) schema() (s catalog.Schema, err error) {
	if err := c.decode(&s); err != nil {
		return s, err
	}
	s.Subject = c.subject
	for _, ref := range s.References[:min(len(s.References), catalog.MaxImports)] {
		if err := cmp.Or(catalog.CheckSubject(ref.Subject), c.rights.require(c.Context(), toRead, ref.Subject)); err != nil {
			return s, err
		}
	}
	return s, nil
}

func (c *call) register() (any, error) {
	s, err := c.schema()
	if err == nil && s.ID > 0 { // IDs are shared by all subjects
		err = c.rights.require(c.Context(), toRegister, "")
	}
	if err != nil {
		return nil, err
	}
	var added *catalog.Schema
	err = c.store.Update(c.Context(), func(in *catalog.Catalog) (records []catalog.Record, err error) {
		added, records, err = in.Register(s)
		return records, err
	})
	if err != nil {
		return nil, err
	}
	// Without the text: Python would cache it in place of the Protobuf descriptor that it sent.
	return map[string]any{"id": added.ID, "version": added.Version, "guid": added.GUID}, nil
}

func (c *call) lookUp() (any, error) {
	s, err := c.schema()
	if err != nil {
		return nil, err
	}
	in, err := c.read()
	if err != nil {
		return nil, err
	}
	found, err := in.Lookup(s, c.flag("deleted"))
	if err != nil {
		return nil, err
	}
	return c.present(in, *found)
}

func (c *call) checkCompatibility() (any, error) {
	version, badVersion := c.version()
	s, err := c.schema()
	if err = cmp.Or(badVersion, err); err != nil {
		return nil, err
	}
	in, err := c.read()
	if err != nil {
		return nil, err
	}
	faults, err := in.Check(s, version)
	answer := map[string]any{"is_compatible": len(faults) == 0}
	if c.flag("verbose") {
		answer["messages"] = append([]string{}, faults...)
	}
	return answer, err
}

func (c *call) listVersions() (any, error) {
	in, err := c.read()
	if err != nil {
		return nil, err
	}
	versions, err := in.Versions(c.subject, c.flag("deleted") || c.deletedOnly())
	var numbers []int
	for _, s := range c.selected(versions) {
		numbers = append(numbers, s.Version)
	}
	return page(c, numbers), err
}

// find returns the version that the path names.
func (c *call) find(deleted bool) (*catalog.Catalog, *catalog.Schema, error) {
	version, err := c.version()
	if err != nil {
		return nil, nil, err
	}
	in, err := c.read()
	if err != nil {
		return nil, nil, err
	}
	s, err := in.Version(c.subject, version, deleted)
	return in, s, err
}

func (c *call) getVersion() (any, error) {
	in, s, err := c.find(c.flag("deleted"))
	if err != nil {
		return nil, err
	}
	return c.present(in, *s)
}

func (c *call) referencedBy() (any, error) {
	in, s, err := c.find(c.PathValue("version") != "latest")
	if err != nil {
		return nil, err
	}
	var ids []int32
	for _, user := range c.selected(in.ReferencedBy(s)) {
		ids = append(ids, user.ID)
	}
	return page(c, slices.Compact(ids)), nil
}

func (c *call) deleteVersion() (any, error) {
	version, err := c.version()
	if err != nil {
		return nil, err
	}
	var deleted int
	err = c.store.Update(c.Context(), func(in *catalog.Catalog) (records []catalog.Record, err error) {
		deleted, records, err = in.DeleteVersion(c.subject, version, c.flag("permanent"))
		return records, err
	})
	return deleted, err
}

func (c *call) deleteSubject() (any, error) {
	var deleted []int
	err := c.store.Update(c.Context(), func(in *catalog.Catalog) (records []catalog.Record, err error) {
		deleted, records, err = in.DeleteSubject(c.subject, c.flag("permanent"))
		return records, err
	})
	return deleted, err
}
