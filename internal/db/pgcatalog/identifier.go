package pgcatalog

import (
	"regexp"
	"slices"
	"strings"
)

// needQuotes are the words that PostgreSQL's quote_ident quotes, and our own qualify.
var needQuotes = strings.Fields(`all analyse analyze and any array as asc asymmetric authorization between bigint binary bit boolean both case cast char character
	check coalesce collate collation column concurrently constraint create cross current_catalog current_date current_role
	current_schema current_time current_timestamp current_user dec decimal default deferrable desc distinct do else end except exists
	extract false fetch float for foreign freeze from full grant greatest group grouping having ilike in initially inner inout int
	integer intersect interval into is isnull join lateral leading least left like limit localtime localtimestamp national natural
	nchar none normalize not notnull null nullif numeric offset on only or order out outer overlaps overlay placing position
	precision primary qualify real references returning right row select session_user setof similar smallint some substring symmetric
	table tablesample then time timestamp to trailing treat trim true union unique user using values varchar variadic verbose when
	where window with xmlattributes xmlconcat xmlelement xmlexists xmlforest xmlnamespaces xmlparse xmlpi xmlroot xmlserialize
	xmltable`)

var plainName = regexp.MustCompile(`^[a-z_][a-z0-9_]*$`)

// quoted is quote_ident.
func quoted(name string) string {
	if plainName.MatchString(name) && !slices.Contains(needQuotes, name) {
		return name
	}
	return `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
}

// quoteIdent is the template of quote_ident.
var quoteIdent = `CASE WHEN a ~ '` + plainName.String() + `' AND strpos(' ` + strings.Join(needQuotes, " ") + ` ', ' ' || a || ' ') = 0 THEN a ` +
	`ELSE '"' || replace(a, '"', '""') || '"' END`

var namePart = regexp.MustCompile(`^\s*(?:"((?:[^"]|"")+)"|([\pL_][\pL\pN_$]*))\s*(\.|$)`)

// splitName returns the parts of a name as SQL writes it, or nil if it is invalid.
func splitName(name string) (parts []string) {
	for {
		match := namePart.FindStringSubmatch(name)
		if match == nil {
			return nil
		}
		parts = append(parts, strings.ReplaceAll(match[1], `""`, `"`)+strings.ToLower(match[2]))
		if match[3] == "" {
			return parts
		}
		name = name[len(match[0]):]
	}
}
