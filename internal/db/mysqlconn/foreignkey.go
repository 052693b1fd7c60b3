package mysqlconn

import (
	"cmp"
	"regexp"
)

const (
	nameList = `\(((?:` + quotedName + `(?:, ?)?)+)\)`
	action   = `(?:(CASCADE|SET NULL)|RESTRICT|NO ACTION|SET DEFAULT)`
)

var (
	quoted     = regexp.MustCompile(quotedName)
	foreignKey = regexp.MustCompile(`(?m)^  CONSTRAINT (` + quotedName + `) FOREIGN KEY ` + nameList +
		` REFERENCES (?:(` + quotedName + `)\.)?(` + quotedName + `) ` + nameList + `(?: ON DELETE ` + action + `)?(?: ON UPDATE ` + action + `)?`)
)

// Action is what a foreign key does to the rows that refer to a parent's row, or "" if it changes none.
type Action string

// The actions.
const (
	Cascade Action = "CASCADE"
	SetNull Action = "SET NULL"
)

// ForeignKey is a constraint of a table, whose Columns refer to ParentColumns.
type ForeignKey struct {
	Name                   string
	Parent                 Name
	Columns, ParentColumns []string
	OnDelete, OnUpdate     Action
}

func (k ForeignKey) String() string { return k.Name }

// parseCascades returns the foreign keys with an action in the result of SHOW CREATE TABLE.
func parseCascades(definition, database string) (keys []ForeignKey) {
	for _, m := range foreignKey.FindAllStringSubmatch(definition, -1) {
		k := ForeignKey{Name: unquote(m[1]), Columns: unquoteAll(m[2]), Parent: Name{cmp.Or(unquote(m[3]), database), unquote(m[4])},
			ParentColumns: unquoteAll(m[5]), OnDelete: Action(m[6]), OnUpdate: Action(m[7])}
		if k.OnDelete != "" || k.OnUpdate != "" {
			keys = append(keys, k)
		}
	}
	return keys
}

func unquoteAll(list string) (names []string) {
	for _, name := range quoted.FindAllString(list, -1) {
		names = append(names, unquote(name))
	}
	return names
}
