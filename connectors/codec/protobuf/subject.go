package protobuf

import (
	"slices"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/internal/registered"
)

// subject holds the versions of a source's subject, oldest first.
type subject struct {
	versions []*codec.Schema
	files    []*file // parsed when a column is first missing; nil for an invalid version
}

// versionsOf returns a message as each version declares or imports it, or nil where one does not.
func (s *subject) versionsOf(m *message) []*message {
	for _, version := range s.versions[len(s.files):] {
		f, err := parse(version)
		if err == nil {
			f.all()
		}
		s.files = append(s.files, f)
	}
	all := make([]*message, len(s.files))
	for i, f := range s.files {
		if f != nil {
			all[i] = f.messages[m.FullName()]
		}
	}
	return all
}

// renamed returns the field of m whose number has a name in another version, or nil. writer is the schema of m;
// if the subject does not have it, it counts as the newest.
//
// A rename keeps the number in use. So a field is another one if a version in between lacks its number, or if the
// version with the name has a field of the writer's name too.
func (s *subject) renamed(name string, m *message, writer *codec.Schema) *field {
	all, at := s.versionsOf(m), registered.Position(s.versions, writer)
	if at < 0 {
		at = len(all)
	}
	for i, other := range slices.Backward(all) {
		if other == nil || other.byName(name) == nil {
			continue
		}
		number := uint64(other.byName(name).number)
		gap := slices.ContainsFunc(all[min(i, at):max(i, at)], func(v *message) bool { return v != nil && v.whole.find(number) == nil })
		if f := m.whole.find(number); f != nil && !gap && other.byName(f.name) == nil {
			return f
		}
	}
	return nil
}
