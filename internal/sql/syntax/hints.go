package syntax

import (
	"fmt"
	"strings"

	"github.com/millrace/millrace/operators/spec"
)

const (
	parameterHint = "write the value, or in a pipeline file ${NAME}"
	lateralHint   = "use a join; for the first rows of each key, add QUALIFY row_number() OVER (PARTITION BY … ORDER BY …) <= n"
	windowsHint   = "write FROM tumble(input, time, INTERVAL '1 minute') and GROUP BY window_start; hop, cumulate and session work alike"
	timeHint      = "use a timestamp, extract(hour FROM t) or to_char(t, 'HH24:MI:SS')"
)

// foreignClauses has clauses and operators that the dialect lacks, by the tokens that begin them. None is taken for an alias.
var foreignClauses = byFirstKey(map[string]string{
	"match_recognize":                  "use the operator match, and name it in FROM",
	"natural":                          "name the columns: JOIN … USING (a, b)",
	"semi join, left semi, right semi": "write WHERE EXISTS (SELECT …)",
	"anti join, left anti, right anti": "write WHERE NOT EXISTS (SELECT …)",
	"asof join, asof left, asof inner, asof right, asof full, left asof": "write JOIN … FOR SYSTEM_TIME AS OF the stream's event time, and give the second source table: {key: …, history: true}",
	"any join, any left, any inner, any right, left any":                 "join a subquery with DISTINCT ON",
	"positional join, paste join":                                        "join on row_number() OVER (ORDER BY …)",
	"straight_join":                                                      "write JOIN",
	"cross apply, outer apply":                                           lateralHint,
	"lateral view, array join":                                           "write CROSS JOIN unnest(list) AS t(element)",
	"pivot (":                                                            "write an aggregate for each column: sum(x) FILTER (WHERE …)",
	"unpivot (":                                                          "write a SELECT for each column, with UNION ALL between them",
	"tablesample, using sample":                                          "filter by a key, as in WHERE id % 100 = 0",
	"minus select, minus (":                                              "write EXCEPT",
	"connect by, start with":                                             "write a join for each level",
	"emit changes, emit final, emit on, emit after":                      "remove it; in a pipeline file, emit beside query sets when results appear",
	"window tumbling (, window hopping (, window session (":              windowsHint,
	"sort by, cluster by, distribute by":                                 "write ORDER BY, or remove it",
	"prewhere":                                                           "write WHERE",
	"into":                                                               "name the query in the from of one of the file's sinks",
	"for update, for share, for no key update, for key share":            "remove it, since a query locks no rows",
	"use index, force index, ignore index":                               "remove it",
	"with rollup, with cube, with totals":                                "write GROUP BY ROLLUP (a, b) or CUBE (a, b)",
	"ignore nulls":                                                       "leave those rows out in a subquery, or use an aggregate with FILTER (WHERE x IS NOT NULL)",
	"respect nulls":                                                      "remove it, since that is the default",
	"collate":                                                            "text compares by bytes; use lower(x) to ignore case",
	"regexp, rlike, not regexp, not rlike":                               "write ~ or !~",
	"by name":                                                            "list the columns in the same order on both sides",
})

// foreignOperators has the hints for other dialects' operators. The words among them can be aliases.
var foreignOperators = map[string]string{
	"==":        "write =",
	"<=>":       "write IS NOT DISTINCT FROM",
	"=>":        "give the arguments in order, without names",
	"**":        "write ^",
	"//":        "/ divides integers without a remainder, and a comment begins with --",
	"!":         "write NOT",
	"div":       "write / for DIV",
	"mod":       "write % for MOD",
	"xor":       "write <> for XOR",
	"separator": "write string_agg(x, ', ')",
	"percent":   "write QUALIFY cume_dist() OVER (ORDER BY …) <= 0.1 for 10 percent",
}

// otherStatements has the hints for what is not a query.
var otherStatements = byFirstKey(map[string]string{
	"create, alter, drop":                           "write only the SELECT; a pipeline file declares its inputs under sources, and its outputs under sinks",
	"insert, update, delete, merge, truncate, copy": "write only the SELECT; a pipeline file writes its rows to the outputs under sinks",
	"explain": "run millrace explain on the pipeline file",
	"show, describe, set, use, begin, declare, call, grant": "write a SELECT",
})

// clauseWords are those whose misspelling the parser takes for an alias.
var clauseWords = strings.Fields("SELECT DISTINCT FROM JOIN WHERE GROUP HAVING QUALIFY UNION ORDER LIMIT OFFSET BETWEEN")

type phrase struct {
	keys []string
	hint string
}

// byFirstKey indexes hints whose keys are phrases with commas between them.
func byFirstKey(hints map[string]string) map[string][]phrase {
	index := map[string][]phrase{}
	for phrases, hint := range hints {
		for text := range strings.SplitSeq(phrases, ",") {
			keys := strings.Fields(text)
			index[keys[0]] = append(index[keys[0]], phrase{keys, hint})
		}
	}
	return index
}

// refusal returns the error for the one of phrases that comes next, or nil.
func (p *parser) refusal(phrases map[string][]phrase) *Error {
	for _, f := range phrases[p.peek(0).key] {
		if p.is(f.keys...) {
			what := strings.TrimSuffix(strings.Join(f.keys, " "), " (")
			return Unsupported(Span{p.here().From, p.peek(strings.Count(what, " ")).To}, strings.ToUpper(what), f.hint)
		}
	}
	return nil
}

func (p *parser) foreign() *Error { return p.refusal(foreignClauses) }

// unexpected fails at the next token, where a keyword or punctuation should be.
func (p *parser) unexpected(want string) {
	t, last := p.peek(0), p.peek(-1)
	var hint string
	switch {
	case foreignOperators[t.key] != "":
		hint = foreignOperators[t.key]
	case foreignOperators[last.key] != "":
		hint = foreignOperators[last.key]
	case p.is("from") && p.at == 0:
		hint = "write SELECT * FROM …"
	case p.isAny("where", "group", "having", "qualify", "order", "limit") && want == "the end of the query":
		hint = "each clause comes once, in the order SELECT, FROM, WHERE, GROUP BY, HAVING, WINDOW, QUALIFY, ORDER BY, LIMIT"
	case p.isAny("union", "intersect", "except"):
		hint = "a query with its own ORDER BY or LIMIT takes parentheses"
	case last.kind == numberToken && intervalUnit(t.key) != "":
		hint = "a duration is written INTERVAL '30 days'"
	case p.is("to") && intervalUnit(p.peek(1).key) != "":
		hint = "write date_trunc('hour', t) to round a time down"
	case p.is("with", "("):
		hint = "remove the table's hints"
	case misspelled(last) != "":
		hint = misspelled(last)
	case t.kind == stringToken:
		hint = "an alias takes double quotes, and || joins text"
	default:
		hint = misspelled(t)
	}
	p.expected(want, hint)
}

// missing fails at the next token, where a name, a table or an expression should be.
func (p *parser) missing(want string) {
	t := p.peek(0)
	var hint string
	switch {
	case p.isAny("?", ":", "%"):
		hint = parameterHint
	case p.is("["):
		hint = "a name takes double quotes, and a list is written ARRAY[1, 2]"
	case t.kind == stringToken:
		hint = "a name takes double quotes"
	case p.is("select"):
		hint = "a subquery takes parentheses of its own"
	case p.peek(-1).key == "," && reserved[t.key]:
		hint = fmt.Sprintf("remove the comma before it, or write %q if it is a name", t.text)
	case p.peek(-1).key == ",":
		hint = "remove the comma before it"
	case reserved[t.key]:
		hint = fmt.Sprintf("write %q if it is a name", t.text)
	default:
		hint = foreignOperators[t.key]
	}
	p.expected(want, hint)
}

func (p *parser) expected(want, hint string) {
	if err := p.foreign(); err != nil {
		panic(err)
	}
	found := p.statement.Quote(p.here())
	switch p.peek(0).kind {
	case badToken:
		panic(p.bad)
	case endToken:
		found = "the end of the query"
	case operatorToken, punctuationToken:
		found = `"` + found + `"`
	}
	fail(p.here(), "expected "+want+", found "+found, hint)
}

func misspelled(t *token) string {
	if t.kind != wordToken || reserved[t.key] || notAlias[t.key] {
		return ""
	}
	if word := spec.Nearest(t.text, clauseWords); word != "" {
		return "did you mean " + word + " for " + t.text + "?"
	}
	return ""
}

// characterHint names the plain form of what word processors and web pages put into a query.
func characterHint(r rune) string {
	switch r {
	case '‘', '’', '‚', '´', '′':
		return "write the straight quote '"
	case '“', '”', '„':
		return `write the straight quote " around a name, or ' around text`
	case '–', '—', '−':
		return "write - to subtract, or -- for a comment"
	case '≤', '≥', '≠':
		return "write <=, >= or <>"
	case '，', '（', '）', '；':
		return "write " + string(r-'，'+',')
	case '{', '}':
		return "a variable is written ${NAME}, and a list ARRAY[1, 2]"
	}
	return "text takes single quotes, and a name with such a character double quotes"
}
