package pg

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// MaxName is the length in bytes at which the server cuts a name.
const MaxName = 63

const identifier = `("(?:[^"\x00]|"")+"|[\pL_][\pL\pN_$]*)`

var (
	qualified = regexp.MustCompile(`^(?:` + identifier + `\.)?` + identifier + `$`)
	plain     = regexp.MustCompile(`^[a-z_][a-z0-9_]*$`)
)

// Name names a table.
type Name struct{ Schema, Table string }

// ParseName reads `table` or `schema.table` as SQL does: a name without double quotes is in lower case.
func ParseName(text string) (Name, error) {
	parts := qualified.FindStringSubmatch(text)
	if parts == nil {
		return Name{}, errors.New(`want table or schema.table, with double quotes around a name that has special characters`)
	}
	n := Name{Schema: "public", Table: unquote(parts[2])}
	if parts[1] != "" {
		n.Schema = unquote(parts[1])
	}
	if max(len(n.Schema), len(n.Table)) > MaxName {
		return Name{}, fmt.Errorf("a name has at most %d bytes", MaxName)
	}
	return n, nil
}

func unquote(name string) string {
	if name[0] == '"' {
		return strings.ReplaceAll(name[1:len(name)-1], `""`, `"`)
	}
	return strings.Map(func(r rune) rune { // the server folds only ASCII
		if 'A' <= r && r <= 'Z' {
			r += 'a' - 'A'
		}
		return r
	}, name)
}

// SQL returns the name for a statement.
func (n Name) SQL() string { return Ident(n.Schema) + "." + Ident(n.Table) }

// String returns the name for a message, as ParseName reads it.
func (n Name) String() string {
	show := func(name string) string {
		if plain.MatchString(name) {
			return name
		}
		return Ident(name)
	}
	return show(n.Schema) + "." + show(n.Table)
}

// Ident quotes a name.
func Ident(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// Idents quotes names and joins them with commas.
func Idents(names []string) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = Ident(name)
	}
	return strings.Join(quoted, ", ")
}

// Literal quotes a text for a Conn, where a backslash is an ordinary character.
func Literal(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }
