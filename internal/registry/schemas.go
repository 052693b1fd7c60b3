package registry

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/registry/internal/catalog"
)

// knownTimeout is how long a request for a known ID waits for the log. An ID never changes its meaning, so
// consumers can go on while the topic has no leader.
const knownTimeout = time.Second

// usages returns the versions that have the path's ID or GUID, as far as the caller can read their subjects.
func (c *call) usages() (*catalog.Catalog, []*catalog.Schema, error) {
	in, ctx := c.store.Last(), c.Context()
	known := len(c.named(in)) > 0
	if known {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, knownTimeout)
		defer cancel()
	}
	if current, err := c.store.Read(ctx); err == nil {
		in = current
	} else if !known {
		return nil, nil, err
	}
	all, name := c.named(in), cmp.Or(c.PathValue("id"), c.PathValue("guid"))
	if len(all) == 0 {
		return nil, nil, catalog.Errorf(catalog.NoSchema, "Schema %.40s not found", name)
	}
	visible, err := c.visible(all)
	if err == nil && len(visible) == 0 { // not "not found", for which consumers give up on the record
		err = catalog.Errorf(forbidden, "%s cannot read any subject that has schema %s", c.rights.principal, name)
	}
	return in, visible, err
}

func (c *call) named(in *catalog.Catalog) []*catalog.Schema {
	if id, err := strconv.ParseInt(c.PathValue("id"), 10, 32); err == nil {
		return in.WithID(int32(id))
	}
	return in.WithGUID(strings.ToLower(c.PathValue("guid")))
}

// visible returns the versions whose subjects the caller can read, by subject and version.
func (c *call) visible(all []*catalog.Schema) ([]*catalog.Schema, error) {
	all = slices.SortedFunc(slices.Values(all), func(a, b *catalog.Schema) int {
		return cmp.Or(cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Version, b.Version))
	})
	allowed, err := c.rights.filter(c.Context(), toRead, subjectsOf(all))
	return slices.DeleteFunc(all, func(s *catalog.Schema) bool {
		_, ok := slices.BinarySearch(allowed, s.Subject)
		return !ok
	}), err
}

// subjectsOf returns the subjects of versions that are sorted by subject.
func subjectsOf(versions []*catalog.Schema) (names []string) {
	for _, s := range versions {
		names = append(names, s.Subject)
	}
	return slices.Compact(names)
}

// selected applies the query's deleted and deletedOnly.
func (c *call) selected(versions []*catalog.Schema) []*catalog.Schema {
	deleted, only := c.flag("deleted"), c.deletedOnly()
	return slices.DeleteFunc(slices.Clone(versions), func(s *catalog.Schema) bool { return s.Deleted != only && (only || !deleted) })
}

func (c *call) deletedOnly() bool { return c.flag("deletedOnly") || c.flag("deleted_only") }

func (c *call) getSchema() (any, error) {
	in, usages, err := c.usages()
	if err != nil {
		return nil, err
	}
	s := *usages[0]
	if err := in.CheckID(s.ID); err != nil && c.PathValue("id") != "" { // a GUID still names one schema
		return nil, err
	}
	s.Subject = ""
	s.Version = 0
	s.Deleted = false
	return c.present(in, s)
}

func (c *call) subjectsOfSchema() (any, error) {
	_, usages, err := c.usages()
	return page(c, subjectsOf(c.selected(usages))), err
}

func (c *call) versionsOfSchema() (any, error) {
	type usage struct {
		Subject string `json:"subject"`
		Version int    `json:"version"`
	}
	_, usages, err := c.usages()
	var all []usage
	for _, s := range c.selected(usages) {
		all = append(all, usage{s.Subject, s.Version})
	}
	return page(c, all), err
}

func (c *call) listSchemas() (any, error) {
	all, err := c.list()
	return page(c, all), err
}

func (c *call) listSubjects() (any, error) {
	all, err := c.list()
	return page(c, subjectsOf(all)), err
}

// list returns the visible versions that the query selects. A subject counts as deleted if all its versions are.
func (c *call) list() ([]*catalog.Schema, error) {
	in, err := c.read()
	if err != nil {
		return nil, err
	}
	var all []*catalog.Schema
	prefix := c.URL.Query().Get("subjectPrefix")
	latestOnly := c.flag("latestOnly")
	deletedOnly := c.deletedOnly()
	prefix = strings.TrimPrefix(prefix, ":*:") // "in all contexts", the default of Confluent's Java client
	for _, subject := range in.Subjects() {
		if _, err := in.Versions(subject, false); !strings.HasPrefix(subject, prefix) || deletedOnly && err == nil {
			continue
		}
		versions, _ := in.Versions(subject, true)
		versions = c.selected(versions)
		if latestOnly {
			versions = versions[max(len(versions)-1, 0):]
		}
		all = append(all, versions...)
	}
	return c.visible(all)
}
