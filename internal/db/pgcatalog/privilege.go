package pgcatalog

import (
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/sql/syntax"
)

// readPrivileges matches a list of privileges of which one only reads. No session can write, create or grant.
const readPrivileges = `(^|,) *(select|usage|connect) *(,|$)`

// A readable returns the template of a condition: the user can read the object whose name or OID is in an argument.
type readable func(c *Catalog, argument rune) (string, error)

// privilege returns a function such as has_table_privilege. Its arguments are an optional user, the object, and last the
// privileges; count is their number without the user. The answer for another user is null, since a session knows only its own rights.
func privilege(count int, canRead readable) valueFunc {
	return func(c *Catalog, x *syntax.Expr) (*syntax.Expr, error) {
		hasUser := len(x.Args) > count
		condition, err := canRead(c, either(hasUser, 'b', 'a'))
		if err != nil {
			return nil, err
		}
		answer := fmt.Sprintf("%s AND %c::text ~* '%s'", condition, 'a'+len(x.Args)-1, readPrivileges)
		if hasUser {
			answer = fmt.Sprintf("CASE WHEN a::text IN (%s, '%d') THEN %s END", literal(c.User), c.userOID(), answer)
		}
		return expand(x, answer)
	}
}

// anyDatabase is true, since a session can have any name as its database.
func anyDatabase(*Catalog, rune) (string, error) { return "true", nil }

func (c *Catalog) readableSchema(argument rune) (string, error) {
	schemas, err := c.allSchemas()
	var known []string
	for _, s := range schemas {
		known = append(known, literal(s.Schema), fmt.Sprintf("'%d'", s.schemaOID))
	}
	return unquoted(argument) + " IN (" + strings.Join(known, ", ") + ")", err
}

// readableTable is false for a hidden table as for one that does not exist.
func (c *Catalog) readableTable(argument rune) (string, error) {
	visible, err := c.visible()
	known := []string{"'0'"} // IN needs a value, and no table has this OID
	for _, t := range c.tables {
		known = append(append(known, t.spellings(visible)...), fmt.Sprintf("'%d'", t.tableOID))
	}
	return fmt.Sprintf(`(%[1]s IN (%[2]s) OR %[1]s ~ '^(pg_catalog|information_schema)\.')`, unquoted(argument), strings.Join(known, ", ")), err
}
