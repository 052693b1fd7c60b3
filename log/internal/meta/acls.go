package meta

import (
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/meta/field"
)

// ACL adds an access control entry, or removes it.
type ACL struct {
	ID ID
	// Entry is the entry to add; it is empty in a removal.
	Entry  acl.Entry
	Remove bool
	Tags   []field.Tag
}

// TypeACL identifies ACL in the log.
const TypeACL RecordType = 11

func init() { registerRecord(func() Record { return new(ACL) }) }

// Type implements Record.
func (*ACL) Type() RecordType { return TypeACL }

func (r *ACL) encode(e *field.Encoder) {
	e.ID(r.ID)
	e.Varint(int64(r.Entry.Resource))
	e.Text(r.Entry.Name)
	e.Varint(int64(r.Entry.Pattern))
	e.Text(r.Entry.Principal)
	e.Text(r.Entry.Host)
	e.Varint(int64(r.Entry.Operation))
	e.Varint(int64(r.Entry.Permission))
	e.Bool(r.Remove)
	e.Tags(r.Tags)
}

func (r *ACL) decode(d *field.Decoder) {
	r.ID = d.ID()
	r.Entry.Resource = acl.ResourceType(d.Ranged(0, 127))
	r.Entry.Name = d.Text()
	r.Entry.Pattern = acl.PatternType(d.Ranged(0, 127))
	r.Entry.Principal = d.Text()
	r.Entry.Host = d.Text()
	r.Entry.Operation = acl.Operation(d.Ranged(0, 127))
	r.Entry.Permission = acl.Permission(d.Ranged(0, 127))
	r.Remove = d.Bool()
	r.Tags = d.Tags()
}

// aclSet holds an image's ACLs in persistent trees. The index is built on first use, so
// replaying ten thousand changes does not build ten thousand indexes.
type aclSet struct {
	ids     tree[ID, *ACL]
	entries tree[acl.Entry, *ACL]

	once  sync.Once
	index *acl.Index
}

func newACLSet() *aclSet {
	return &aclSet{ids: newTree[ID, *ACL](compareIDs), entries: newTree[acl.Entry, *ACL](acl.Entry.Compare)}
}

// with returns a copy of s that includes r.
func (s *aclSet) with(r *ACL) *aclSet {
	return &aclSet{ids: treeSet(s.ids, r.ID, r), entries: treeSet(s.entries, r.Entry, r)}
}

func (s *aclSet) without(r *ACL) *aclSet {
	return &aclSet{ids: treeRemove(s.ids, r.ID), entries: treeRemove(s.entries, r.Entry)}
}

// ACLs returns the index of all access control entries.
func (im *Image) ACLs() *acl.Index {
	s := im.acls
	s.once.Do(func() {
		entries := make([]acl.Entry, 0, s.entries.count)
		for e := range treeAll(s.entries) {
			entries = append(entries, e)
		}
		s.index = acl.NewIndex(entries)
	})
	return s.index
}

func (r *ACL) apply(b *batch) error {
	old, known := treeGet(b.acls.ids, r.ID)
	if r.Remove {
		if !known {
			return fmt.Errorf("%w: unknown ACL %s is removed", ErrInvalidRecord, r.ID)
		}
		b.acls = b.acls.without(old)
		return nil
	}
	if err := r.Entry.Check(); err != nil {
		return fmt.Errorf("%w: ACL %s: %w", ErrInvalidRecord, r.ID, err)
	}
	if _, twice := treeGet(b.acls.entries, r.Entry); known || twice {
		return fmt.Errorf("%w: ACL %s is added twice", ErrInvalidRecord, r.ID)
	}
	b.acls = b.acls.with(r)
	return nil
}

// CreateACLs adds entries independently; an existing entry is not an error. The
// response is an []error in request order, each nil or an *Error.
type CreateACLs struct{ Entries []acl.Entry }

// DeleteACLs removes entries. The response is an []ACLDeletion, one per filter.
type DeleteACLs struct{ Filters []acl.Filter }

// ACLDeletion is the result of one filter.
type ACLDeletion struct {
	// Err is nil or an *Error.
	Err error
	// Deleted are the entries that the filter selected, in order.
	Deleted []acl.Entry
}

// defaultMaxACLs bounds the number of ACLs. An index of this size takes 20 MB and about
// 50 ms to rebuild after each change.
const defaultMaxACLs = 50_000

func (req CreateACLs) decide(c *Controller) (any, []Record, error) {
	results := make([]error, len(req.Entries))
	var records []Record
	acls := c.image.acls
	for i, e := range req.Entries {
		if err := e.Check(); err != nil {
			results[i] = Errorf(kerr.InvalidRequest, "%v", err)
			continue
		}
		if _, exists := treeGet(acls.entries, e); exists {
			continue
		}
		if acls.entries.count >= c.opts.MaxACLs {
			results[i] = Errorf(kerr.PolicyViolation, "there are %d ACLs already: delete some, or use prefixes", acls.entries.count)
			continue
		}
		r := &ACL{ID: NewID(c.opts.Source), Entry: e}
		acls, records = acls.with(r), append(records, r)
	}
	return results, records, nil
}

// decide reports an entry that matches two filters in both results.
func (req DeleteACLs) decide(c *Controller) (any, []Record, error) {
	results := make([]ACLDeletion, len(req.Filters))
	var records []Record
	removed := map[ID]bool{}
	for i := range req.Filters {
		f := &req.Filters[i]
		if err := f.Check(); err != nil {
			results[i].Err = Errorf(kerr.InvalidRequest, "%v", err)
			continue
		}
		for e, r := range treeAll(c.image.acls.entries) {
			if !f.Matches(e) {
				continue
			}
			results[i].Deleted = append(results[i].Deleted, e)
			if !removed[r.ID] {
				removed[r.ID] = true
				records = append(records, &ACL{ID: r.ID, Remove: true})
			}
		}
	}
	return results, records, nil
}
