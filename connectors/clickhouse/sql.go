package clickhouse

import (
	"regexp"
	"strings"
)

const identifier = "([A-Za-z_][A-Za-z0-9_]*|`(?:[^`\\\\]|\\\\.)+`)"

var (
	qualified = regexp.MustCompile(`^(?:` + identifier + `\.)?` + identifier + `$`)
	plain     = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

	escaper   = strings.NewReplacer(`\`, `\\`, "`", "\\`", `'`, `\'`, "\n", `\n`, "\x00", `\0`)
	unescaper = strings.NewReplacer(`\\`, `\`, "\\`", "`", `\'`, `'`, `\n`, "\n", `\0`, "\x00", `\t`, "\t", `\r`, "\r", `\b`, "\b", `\f`, "\f")
)

// name names a table. Without a database, the table is in that of the connection.
type name struct{ database, table string }

func parseName(text string) (n name, ok bool) {
	parts := qualified.FindStringSubmatch(text)
	if parts == nil {
		return n, false
	}
	return name{unquote(parts[1]), unquote(parts[2])}, true
}

// SQL returns the name for a statement.
func (n name) SQL() string { return n.join(ident) }

// String returns the name for a message, as parseName reads it.
func (n name) String() string {
	return n.join(func(part string) string {
		if plain.MatchString(part) {
			return part
		}
		return ident(part)
	})
}

func (n name) join(quote func(string) string) string {
	if n.database == "" {
		return quote(n.table)
	}
	return quote(n.database) + "." + quote(n.table)
}

func ident(name string) string { return "`" + escaper.Replace(name) + "`" }

func idents(names []string) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = ident(name)
	}
	return strings.Join(quoted, ", ")
}

func literal(text string) string { return "'" + escaper.Replace(text) + "'" }

// unquote returns the text of a name or literal as the server prints it, with or without quotes.
func unquote(text string) string {
	if len(text) < 2 || text[0] != '`' && text[0] != '\'' {
		return text
	}
	return unescaper.Replace(text[1 : len(text)-1])
}

// split returns the items of a list, up to its end or its closing bracket.
func split(list string) (items []string) {
	var quote byte
	begin, depth := 0, 0
	for i := 0; i < len(list); i++ {
		switch c := list[i]; {
		case c == '\\':
			i++
		case quote != 0:
			if c == quote {
				quote = 0
			}
		case c == '\'' || c == '`':
			quote = c
		case c == '(':
			depth++
		case c == ')' && depth > 0:
			depth--
		case c == ')':
			list = list[:i]
		case c == ',' && depth == 0:
			items, begin = append(items, strings.TrimSpace(list[begin:i])), i+1
		}
	}
	return append(items, strings.TrimSpace(list[begin:]))
}

// call returns the name and the arguments of a type or an engine, such as Decimal(18, 2).
func call(text string) (name string, args []string) {
	end := strings.IndexAny(text+" ", "( ")
	if strings.HasPrefix(text[end:], "(") {
		args = split(text[end+1:])
	}
	return text[:end], args
}
