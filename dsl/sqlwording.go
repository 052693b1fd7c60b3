package dsl

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/internal/sql"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/translate"
)

// Reword returns a message about the node in the terms of the file. For a part of a query it quotes
// the SQL in place of the expressions and columns that were generated.
func (n *Node) Reword(text string) string {
	if n.part == nil {
		return text
	}
	return n.query.wording().Replace(text)
}

// RewordCause is Reword for the cause of a failed row. It also quotes the SQL that has failed.
func (n *Node) RewordCause(err error) error {
	if n.part == nil {
		return err
	}
	text := err.Error()
	if advised, ok := errors.AsType[*diagnosis.Advised](err); ok {
		text = advised.Cause.Error()
	}
	fault, ok := errors.AsType[*expr.Fault](err)
	if !ok {
		return reworded{n.Reword(text), err}
	}
	before, after, _ := strings.Cut(text, fault.Error())
	written := n.query.statement.Quote(n.part.originOf(fault))
	return reworded{fmt.Sprintf("%s%s (in %s)%s", n.Reword(before), cmp.Or(translate.Explain(fault), fault.Msg), written, after), err}
}

type reworded struct {
	text  string
	cause error
}

func (e reworded) Error() string { return e.text }
func (e reworded) Unwrap() error { return e.cause }

// originOf returns the smallest piece of SQL whose code has failed. Verbs cut expressions up and combine them,
// so it compares texts instead of offsets.
func (p *queryPart) originOf(f *expr.Fault) syntax.Span {
	runes := []rune(f.Text)
	from, to := len(string(runes[:min(f.From, len(runes))])), len(string(runes[:min(f.To, len(runes))]))
	found, least := p.Span, 0
	eachText(p.Config, "", func(_ string, text translate.Text) {
		for code, at := range origins(text) {
			covers := len(code) >= to-from && strings.Contains(f.Text[max(0, to-len(code)):min(len(f.Text), from+len(code))], code)
			if (covers || strings.Contains(code, f.Text)) && (least == 0 || len(code) < least) {
				found, least = at, len(code)
			}
		}
	})
	return found
}

// newWording returns what replaces the generated expressions and columns of a query's parts with their SQL.
func (q *query) newWording() *strings.Replacer {
	written := map[string]string{}
	for _, n := range q.parts {
		eachText(n.part.Config, "", func(key string, text translate.Text) {
			if generatedColumn.MatchString(key) && text.Origins != nil && written[key] == "" {
				written[key] = q.statement.Quote(spanOf(text, n.part.Span))
			}
			for code, at := range origins(text) {
				if strings.ContainsAny(code, "( ") && written[code] == "" {
					written[code] = q.statement.Quote(at)
				}
			}
		})
	}
	var pairs []string
	for _, code := range slices.SortedFunc(maps.Keys(written), func(a, b string) int { return cmp.Compare(len(b), len(a)) }) {
		pairs = append(pairs, code, written[code])
	}
	return strings.NewReplacer(pairs...)
}

// generatedColumn matches the name of a column that a part computes, which ends in a hash of its expression.
var generatedColumn = regexp.MustCompile(`_[0-9a-f]{8}(_\d+)?$`)

// eachText calls visit for the texts in v, each with the nearest key.
func eachText(v sql.Value, key string, visit func(key string, text translate.Text)) {
	switch v := v.(type) {
	case translate.Text:
		visit(key, v)
	case sql.List:
		for _, item := range v {
			eachText(item, key, visit)
		}
	case sql.Mapping:
		for _, e := range v {
			eachText(e.Value, e.Key, visit)
		}
	}
}

// origins returns pieces of a text's code with their SQL.
func origins(text translate.Text) iter.Seq2[string, syntax.Span] {
	return func(yield func(string, syntax.Span) bool) {
		code := []rune(text.Code)
		for _, o := range text.Origins {
			if o.SQL.From < o.SQL.To && !yield(string(code[o.From:o.To]), o.SQL) {
				return
			}
		}
	}
}

// spanOf returns the SQL of a whole text, or clause if that is unknown.
func spanOf(text translate.Text, clause syntax.Span) syntax.Span {
	for _, o := range slices.Backward(text.Origins) {
		if o.SQL.From < o.SQL.To {
			return o.SQL
		}
	}
	return clause
}
