package columnar

import (
	"slices"
	"strings"
)

// An object is flattened into ordinary columns: customer: {id: int64, city: string} becomes
// customer.id and customer.city. Their path distinguishes them from columns whose names
// merely contain dots.

// Member returns the column of an object's member: Member(t, "customer", "address", "city").
func Member(t Type, path ...string) Column {
	if len(path) == 1 {
		return Column{Name: path[0], Type: t}
	}
	return Column{Name: strings.Join(path, "."), Type: t, path: strings.Join(path, pathSeparator)}
}

// pathSeparator cannot occur in a name, since names are UTF-8.
const pathSeparator = "\xff"

// Path returns the names of the enclosing objects, outermost first, and then the member's own. Name
// is the same joined by dots. It returns nil if the column is not a member of an object.
func (c Column) Path() []string {
	if c.path == "" {
		return nil
	}
	return strings.Split(c.path, pathSeparator)
}

// fullPath is like Path, but returns the name of a top-level column instead of nil.
func (c Column) fullPath() []string {
	if path := c.Path(); path != nil {
		return path
	}
	return []string{c.Name}
}

// isWithin reports whether the column is a member of the object, at any depth.
func (c Column) isWithin(object []string) bool {
	path := c.Path()
	return len(path) > len(object) && slices.Equal(path[:len(object)], object)
}

// Lookup returns the position of the column that a path leads to, or -1.
func (s *Schema) Lookup(path ...string) int {
	i := s.Index(strings.Join(path, "."))
	if i >= 0 && !slices.Equal(s.Columns[i].fullPath(), path) {
		return -1
	}
	return i
}

// Find returns the position of the named column, or of all members of the named object, or nil.
func (s *Schema) Find(name string) []int {
	if i := s.Index(name); i >= 0 {
		return []int{i}
	}
	return s.within(s.objectNamed(name))
}

// within returns the positions of an object's members, at any depth.
func (s *Schema) within(object []string) []int {
	var members []int
	for i := range s.Columns {
		if object != nil && s.Columns[i].isWithin(object) {
			members = append(members, i)
		}
	}
	return members
}

// objectNamed returns the path of the object of that name, or nil.
func (s *Schema) objectNamed(name string) []string {
	for _, c := range s.Columns {
		path := c.Path()
		for n := 1; n < len(path); n++ {
			if strings.Join(path[:n], ".") == name {
				return path[:n]
			}
		}
	}
	return nil
}

// Members returns the names of an object's members; none if the path leads to no object.
func (s *Schema) Members(object ...string) []string {
	var names []string
	for _, i := range s.within(object) {
		if name := s.Columns[i].Path()[len(object)]; !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// Rename returns, by position, the columns that name refers to (see Find) after renaming it.
func (s *Schema) Rename(name, to string) map[int]Column {
	place, from := s.Place(to), s.objectNamed(name)
	renamed := map[int]Column{}
	for _, i := range s.Find(name) {
		c := s.Columns[i]
		path := slices.Clone(place)
		if c.Name != name {
			path = append(path, c.Path()[len(from):]...)
		}
		renamed[i] = Member(c.Type, path...)
	}
	return renamed
}

// Place returns the path for a new column derived from s. customer.name is a member if s
// has an object customer, and otherwise just a name with a dot.
func (s *Schema) Place(name string) []string {
	if i := s.Index(name); i >= 0 {
		return s.Columns[i].fullPath()
	}
	for end := strings.LastIndexByte(name, '.'); end > 0; end = strings.LastIndexByte(name[:end], '.') {
		if object := s.objectNamed(name[:end]); object != nil {
			return append(slices.Clone(object), strings.Split(name[end+1:], ".")...)
		}
	}
	return []string{name}
}

// Entry is a part of a row as nested formats write it: a column, or an object.
type Entry struct {
	Name    string
	Column  int     // its position in the schema; -1 for an object
	Entries []Entry // of an object
}

// Entries returns the columns grouped into objects. An object takes the position of its first member.
func (s *Schema) Entries() []Entry {
	all := make([]int, len(s.Columns))
	for i := range all {
		all[i] = i
	}
	return s.entries(all, 0)
}

// entries returns the entries of columns that share the first depth names of their paths.
func (s *Schema) entries(columns []int, depth int) []Entry {
	var out []Entry
	objects := map[string][]int{}
	for _, i := range columns {
		path := s.Columns[i].fullPath()
		name := path[depth]
		if len(path) == depth+1 {
			out = append(out, Entry{Name: name, Column: i})
		} else {
			if objects[name] == nil {
				out = append(out, Entry{Name: name, Column: -1})
			}
			objects[name] = append(objects[name], i)
		}
	}
	for i := range out {
		if out[i].Column < 0 {
			out[i].Entries = s.entries(objects[out[i].Name], depth+1)
		}
	}
	return out
}
