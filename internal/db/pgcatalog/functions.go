package pgcatalog

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/sql/syntax"
)

// UnknownObject is the rule of an error for a setting or a type that does not exist.
const UnknownObject = "unknown-object"

// A function is one that only a session has.
type function struct {
	least, most int // arguments
	value       valueFunc
}

// A valueFunc returns the expression that replaces a call or a cast.
type valueFunc func(c *Catalog, x *syntax.Expr) (*syntax.Expr, error)

var functions = map[string]function{
	"version":          {0, 0, ofSession(func(c *Catalog) string { return "PostgreSQL " + c.Settings["server_version"] + " (Millrace)" })},
	"user":             {0, 0, currentUser},
	"current_user":     {0, 0, currentUser},
	"session_user":     {0, 0, currentUser},
	"current_database": {0, 0, currentDatabase},
	"current_catalog":  {0, 0, currentDatabase},
	"pg_backend_pid":   {0, 0, (*Catalog).backendPID},
	"current_schema":   {0, 0, (*Catalog).currentSchema},
	"current_schemas":  {1, 1, (*Catalog).currentSchemas},
	"current_setting":  {1, 2, ofConstant("text", (*Catalog).currentSetting)},

	"format_type":         {2, 2, template(formatType())},
	"quote_ident":         {1, 1, template(quoteIdent)},
	"parse_ident":         {1, 1, ofConstant("text[]", parseIdent)},
	"to_regtype":          {1, 1, ofConstant("bigint", toRegtype)},
	"to_regclass":         {1, 1, ofConstant("bigint", (*Catalog).toRegclass)},
	"pg_table_is_visible": {1, 1, (*Catalog).isVisible},

	"has_database_privilege":   {2, 3, privilege(2, anyDatabase)},
	"has_schema_privilege":     {2, 3, privilege(2, (*Catalog).readableSchema)},
	"has_table_privilege":      {2, 3, privilege(2, (*Catalog).readableTable)},
	"has_any_column_privilege": {2, 3, privilege(2, (*Catalog).readableTable)},
	"has_column_privilege":     {3, 4, privilege(3, (*Catalog).readableTable)},

	"pg_advisory_unlock_all":  {0, 0, template("''::text")}, // no session can hold a lock
	"pg_encoding_to_char":     {1, 1, template(fmt.Sprintf("CASE a WHEN %d THEN 'UTF8' ELSE '' END", utf8Encoding))},
	"pg_get_expr":             {2, 3, template("NULL::text")},
	"pg_get_userbyid":         {1, 1, template("'" + owner + "'::text")},
	"pg_is_in_recovery":       {0, 0, template("false")},
	"pg_is_other_temp_schema": {1, 1, template("false")},
	"pg_type_is_visible":      {1, 1, template("true")}, // all types are in pg_catalog
}

var (
	currentUser     = ofSession(func(c *Catalog) string { return c.User })
	currentDatabase = ofSession(func(c *Catalog) string { return c.Database })
)

// call returns what replaces a call, or nil if its function is not one of these.
func (c *Catalog) call(x *syntax.Expr) (*syntax.Expr, error) {
	f, found := functions[x.Text]
	if !found {
		return nil, nil
	}
	if len(x.Args) < f.least || len(x.Args) > f.most {
		return nil, syntax.Errorf(x.Span, "argument-count", "%s has the wrong number of arguments", x.Text).WithHint("give it %d", f.least)
	}
	return f.value(c, x)
}

// cast returns what replaces a cast, or nil if its type is an ordinary one.
//
// In PostgreSQL a regclass or a regtype is an OID that prints as a name. Clients cast a name to compare it with OIDs,
// and an OID to show it. So here the first gives an integer, and the second text.
func (c *Catalog) cast(x *syntax.Expr) (*syntax.Expr, error) {
	if x.Type.Array {
		return nil, nil
	}
	switch x.Type.Name {
	case "oid":
		return expand(x, "a::bigint")
	case "name":
		return expand(x, "a::text")
	case "regproc": // pg_type has the names of functions as text
		return expand(x, `replace(a, 'pg_catalog.', '')`)
	case "regclass":
		if kind := uncast(x.Args[0]).Kind; kind != syntax.String && kind != syntax.Null {
			return c.computedRegclass(x)
		}
		return ofConstant("bigint", (*Catalog).regclass)(c, x)
	case "regtype":
		if uncast(x.Args[0]).Kind == syntax.String {
			return ofConstant("bigint", regtype)(c, x)
		}
		return c.call(&syntax.Expr{Span: x.Span, Kind: syntax.Call, Text: "format_type", Args: []*syntax.Expr{x.Args[0], {Span: x.Span, Kind: syntax.Null}}})
	}
	return nil, nil
}

func template(text string) valueFunc {
	return func(_ *Catalog, x *syntax.Expr) (*syntax.Expr, error) { return expand(x, text) }
}

func ofSession(value func(*Catalog) string) valueFunc {
	return func(c *Catalog, x *syntax.Expr) (*syntax.Expr, error) { return expand(x, literal(value(c))+"::text") }
}

// ofConstant returns a function whose first argument must be constant text. value returns SQL, which is cast to a type.
func ofConstant(typ string, value func(c *Catalog, x *syntax.Expr, argument string) (string, error)) valueFunc {
	return func(c *Catalog, x *syntax.Expr) (_ *syntax.Expr, err error) {
		result := "NULL"
		switch argument := uncast(x.Args[0]); argument.Kind {
		case syntax.Null:
		case syntax.String:
			result, err = value(c, x, argument.Text)
		default:
			err = syntax.Errorf(argument.Span, "not-constant", "this must be constant text").WithHint("write it in single quotes, or pass a parameter")
		}
		if err != nil {
			return nil, err
		}
		return expand(x, result+"::"+typ)
	}
}

// uncast returns x without the casts that drivers put on text.
func uncast(x *syntax.Expr) *syntax.Expr {
	for x.Kind == syntax.Cast && (x.Type.Name == "text" || x.Type.Name == "varchar") && x.Type.Modifiers == nil && !x.Type.Array {
		x = x.Args[0]
	}
	return x
}

func literal(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }

func array(texts []string) string {
	if len(texts) == 0 {
		return "'{}'::text[]"
	}
	var items []string
	for _, text := range texts {
		items = append(items, literal(text))
	}
	return "ARRAY[" + strings.Join(items, ", ") + "]"
}

func (c *Catalog) backendPID(x *syntax.Expr) (*syntax.Expr, error) {
	return expand(x, fmt.Sprintf("%d::int", c.ProcessID))
}

// currentSchema does not check that the pipeline exists, which would cost every new connection a listing. Nor does currentSchemas.
func (c *Catalog) currentSchema(x *syntax.Expr) (*syntax.Expr, error) {
	return expand(x, "("+array(c.SearchPath)+")[1]")
}

func (c *Catalog) currentSchemas(x *syntax.Expr) (*syntax.Expr, error) {
	all := c.SearchPath
	if !slices.Contains(all, systemSchema) {
		all = append([]string{systemSchema}, all...)
	}
	return expand(x, "CASE WHEN a THEN "+array(all)+" ELSE "+array(c.SearchPath)+" END")
}

func (c *Catalog) currentSetting(x *syntax.Expr, name string) (string, error) {
	if value, found := c.Settings[strings.ToLower(name)]; found {
		return literal(value), nil
	}
	if len(x.Args) == 2 && x.Args[1].Kind == syntax.Bool && x.Args[1].Text == "true" {
		return "NULL", nil
	}
	return "", syntax.Errorf(x.Span, UnknownObject, "unrecognized configuration parameter %.100q", name).WithHint("write true as the second argument to get null")
}

func parseIdent(_ *Catalog, x *syntax.Expr, name string) (string, error) {
	parts := splitName(name)
	if parts == nil {
		return "", syntax.Errorf(x.Span, "bad-argument", "%.100q is not a valid name", name).WithHint(`write shop.totals, or "my-shop".totals`)
	}
	return array(parts), nil
}

func toRegtype(_ *Catalog, _ *syntax.Expr, name string) (string, error) {
	oid := typeNamed(name)
	return either(oid == 0, "NULL", strconv.FormatInt(oid, 10)), nil
}

func regtype(c *Catalog, x *syntax.Expr, name string) (string, error) {
	if typeNamed(name) == 0 {
		return "", syntax.Errorf(x.Span, UnknownObject, "type %.100q does not exist", name).WithHint("pg_type lists the types")
	}
	return toRegtype(c, x, name)
}

func (c *Catalog) isVisible(x *syntax.Expr) (*syntax.Expr, error) {
	visible, err := c.visible()
	if err != nil {
		return nil, err
	}
	list := []string{"0"} // IN needs a value, and no table has this one
	for _, oid := range slices.Sorted(maps.Values(visible)) {
		list = append(list, strconv.FormatInt(oid, 10))
	}
	return expand(x, "a::bigint IN ("+strings.Join(list, ", ")+")")
}
