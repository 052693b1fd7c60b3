package pgcatalog

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/sql/syntax"
)

func (c *Catalog) toRegclass(_ *syntax.Expr, name string) (string, error) {
	joined := strings.Join(splitName(name), ".")
	own, err := c.relationName(&syntax.Source{Ident: syntax.Ident{Name: joined, Quoted: true}})
	if relations[own].columns != nil || isPostgresRelation(strings.TrimPrefix(own, systemSchema+".")) || err != nil {
		return strconv.FormatInt(oidOf(own), 10), err
	}
	visible, err := c.visible()
	oid := visible[joined]
	if i := slices.IndexFunc(c.tables, func(t object) bool { return t.Schema+"."+t.Name == joined }); i >= 0 {
		oid = c.tables[i].tableOID
	}
	return either(oid == 0, "NULL", strconv.FormatInt(oid, 10)), err
}

func (c *Catalog) regclass(x *syntax.Expr, name string) (string, error) {
	oid, err := c.toRegclass(x, name)
	if err == nil && oid == "NULL" {
		err = syntax.Errorf(x.Span, "unknown-name", "relation %.100q does not exist", name).WithHint("write PIPELINE.SINK")
	}
	return oid, err
}

// computedRegclass returns the name of a table for a column of OIDs, and the OID for any other expression, which is then a name.
func (c *Catalog) computedRegclass(x *syntax.Expr) (*syntax.Expr, error) {
	visible, err := c.visible()
	if err != nil {
		return nil, err
	}
	var branches strings.Builder
	if x.Args[0].Kind == syntax.Name && strings.HasSuffix(nameOf(syntax.Item{Expr: x.Args[0]}), "id") {
		for _, t := range c.tables {
			schema := either(visible[t.Name] == t.tableOID, "", quoted(t.Schema)+".")
			fmt.Fprintf(&branches, " WHEN %d THEN %s", t.tableOID, literal(schema+quoted(t.Name)))
		}
		return expand(x, "CASE a::bigint WHEN 0 THEN '-'"+branches.String()+" ELSE a::text END")
	}
	for _, t := range c.tables {
		for _, name := range t.spellings(visible) {
			fmt.Fprintf(&branches, " WHEN %s THEN %d", name, t.tableOID)
		}
	}
	return expand(x, "(CASE "+unquoted('a')+" WHEN '-' THEN 0"+branches.String()+" END)::bigint")
}

// spellings returns a literal for each name of a table, without double quotes.
func (t object) spellings(visible map[string]int64) []string {
	all := []string{literal(t.Schema + "." + t.Name)}
	if visible[t.Name] == t.tableOID {
		all = append(all, literal(t.Name))
	}
	return all
}

// unquoted returns the template of an argument as text without double quotes.
func unquoted(argument rune) string { return fmt.Sprintf(`replace(%c::text, '"', '')`, argument) }
