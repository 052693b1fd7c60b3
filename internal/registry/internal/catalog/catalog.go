// Package catalog is the state of a schema registry, and its rules. It does no I/O: Apply folds the
// records of the topic _schemas into a Catalog, and a change is a method that returns new records.
package catalog

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
)

// Latest stands for the highest version of a subject.
const Latest = -1

// Confluent's error codes. The first three digits are the HTTP status.
const (
	NoSubject             = 40401
	NoVersion             = 40402
	NoSchema              = 40403
	SubjectSoftDeleted    = 40404
	SubjectNotSoftDeleted = 40405
	VersionSoftDeleted    = 40406
	VersionNotSoftDeleted = 40407
	NoSubjectLevel        = 40408
	NoSubjectMode         = 40409
	Incompatible          = 409
	InvalidSchema         = 42201
	InvalidVersion        = 42202
	InvalidLevel          = 42203
	InvalidMode           = 42204
	NotPermitted          = 42205
	Referenced            = 42206
	InvalidSubject        = 42208
	TooLarge              = 42209
	InvalidRules          = 42210
)

// AmbiguousID is our own code for an ID with two meanings.
const AmbiguousID = 42290

// Error is a refusal, as the API sends it.
type Error struct {
	Code    int    `json:"error_code"`
	Message string `json:"message"`
}

// Errorf returns an *Error.
func Errorf(code int, format string, args ...any) error {
	return &Error{code, fmt.Sprintf(format, args...)}
}

func (e *Error) Error() string { return e.Message }

// Schema is a version of a subject, as in requests, responses and records.
type Schema struct {
	Subject    string      `json:"subject,omitempty"`
	Version    int         `json:"version,omitempty"`
	ID         int32       `json:"id,omitempty"`
	GUID       string      `json:"guid,omitempty"`
	Type       string      `json:"schemaType,omitempty"`
	References []Reference `json:"references,omitempty"`
	// Metadata and RuleSet can come only from another registry's records. They are served unchanged.
	Metadata json.RawMessage `json:"metadata,omitempty"`
	RuleSet  json.RawMessage `json:"ruleSet,omitempty"`
	Text     string          `json:"schema"`
	Deleted  bool            `json:"deleted,omitempty"`

	identity *identity // nil unless the schema is stored
}

// identity tells schemas apart. Its digest is computed when it is first needed, since that takes parsing.
type identity struct {
	text   string // a hash
	once   sync.Once
	digest digest
}

// Reference gives a name, such as that of an import, to a version of a subject.
type Reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int    `json:"version"`
}

// Catalog is the registry at one offset of its topic. It is immutable, like all that it returns, and
// safe for concurrent use. The zero value is empty.
type Catalog struct {
	subjects map[string][]*Schema // by ascending version, with the soft-deleted ones
	byID     map[int32][]*Schema
	byGUID   map[string][]*Schema
	meanings map[int32]meaning
	settings map[slot]string   // compatibility levels and modes
	keys     map[slot][]string // the key bytes that each slot was written under
	bytes    int               // of all texts
	highest  int32             // the highest ID that was ever given out
	foreign  bool
}

// Foreign reports whether another registry wrote the topic's last record.
func (c *Catalog) Foreign() bool { return c.foreign }

// Subjects returns the names of all subjects, also soft-deleted ones, sorted.
func (c *Catalog) Subjects() []string { return slices.Sorted(maps.Keys(c.subjects)) }

// Versions returns a subject's versions, oldest first. With deleted it includes the soft-deleted ones.
func (c *Catalog) Versions(subject string, deleted bool) ([]*Schema, error) {
	all := c.subjects[subject]
	if !deleted {
		all = live(all)
	}
	if len(all) == 0 {
		return nil, Errorf(NoSubject, "Subject %q not found", subject)
	}
	return all, nil
}

// Version returns a version of a subject, or with Latest the highest.
func (c *Catalog) Version(subject string, version int, deleted bool) (*Schema, error) {
	all, err := c.Versions(subject, deleted)
	if err != nil {
		return nil, err
	}
	if version == Latest {
		return all[len(all)-1], nil
	}
	if i, ok := find(all, version); ok {
		return all[i], nil
	}
	return nil, Errorf(NoVersion, "Version %d of subject %q not found", version, subject)
}

// WithID returns the versions that have an ID, also soft-deleted ones: records still name them.
func (c *Catalog) WithID(id int32) []*Schema { return c.byID[id] }

// WithGUID is WithID for a GUID in lower case.
func (c *Catalog) WithGUID(guid string) []*Schema { return c.byGUID[guid] }

// ReferencedBy returns the versions that refer to s, also soft-deleted ones, by ascending ID.
func (c *Catalog) ReferencedBy(s *Schema) (users []*Schema) {
	for _, versions := range c.subjects {
		for _, v := range versions {
			if slices.ContainsFunc(v.References, func(r Reference) bool { return r.Subject == s.Subject && r.Version == s.Version }) {
				users = append(users, v)
			}
		}
	}
	slices.SortFunc(users, func(a, b *Schema) int { return cmp.Compare(a.ID, b.ID) })
	return users
}

func live(versions []*Schema) []*Schema {
	return slices.DeleteFunc(slices.Clone(versions), func(s *Schema) bool { return s.Deleted })
}

func find(versions []*Schema, version int) (int, bool) {
	return slices.BinarySearchFunc(versions, version, func(s *Schema, v int) int { return cmp.Compare(s.Version, v) })
}
