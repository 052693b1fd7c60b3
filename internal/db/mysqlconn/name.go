package mysqlconn

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"
)

// MaxName is the most characters that a name can have.
const MaxName = 64

const (
	bareName   = `[\pL\pN_$]+`
	quotedName = "`(?:[^`\\x00]|``)+`"
	anyName    = "(" + quotedName + "|" + bareName + ")"
)

var (
	qualified = regexp.MustCompile(`^(?:` + anyName + `\.)?` + anyName + `$`)
	bare      = regexp.MustCompile(`^` + bareName + `$`)
)

// Name names a table.
type Name struct{ Database, Table string }

// parseName reads `table` or `database.table`.
func parseName(text, defaultDatabase string) (Name, error) {
	parts := qualified.FindStringSubmatch(text)
	if parts == nil {
		return Name{}, errors.New("want table or database.table, with backticks around a name that has special characters")
	}
	n := Name{cmp.Or(unquote(parts[1]), defaultDatabase), unquote(parts[2])}
	switch {
	case n.Database == "":
		return Name{}, errors.New("the url names no database; end it with /database, or write database.table")
	case max(utf8.RuneCountInString(n.Database), utf8.RuneCountInString(n.Table)) > MaxName:
		return Name{}, fmt.Errorf("a name has at most %d characters", MaxName)
	}
	return n, nil
}

func unquote(name string) string {
	if strings.HasPrefix(name, "`") {
		return strings.ReplaceAll(name[1:len(name)-1], "``", "`")
	}
	return name
}

// SQL returns the name for a statement.
func (n Name) SQL() string { return Ident(n.Database) + "." + Ident(n.Table) }

// String returns the name for a message, as the option table takes it.
func (n Name) String() string {
	show := func(name string) string {
		if bare.MatchString(name) {
			return name
		}
		return Ident(name)
	}
	return show(n.Database) + "." + show(n.Table)
}

// Ident quotes a name.
func Ident(name string) string { return "`" + strings.ReplaceAll(name, "`", "``") + "`" }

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
