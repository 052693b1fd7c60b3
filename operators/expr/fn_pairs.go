package expr

import (
	"cmp"
	"errors"
	"strings"
)

func init() {
	addBuiltins([]builtin{{
		Function: Function{Name: "parse_kv", Category: "strings", Signatures: []string{"parse_kv(s string[, between string[, assign string]]) map"},
			Doc: "The pairs of a text such as `user=ada msg=\"no entry\"`, as a map of strings. `between` separates pairs, by default a space; `assign` follows a key, by default `=`. " +
				"Spaces around keys and values are dropped. A value in double quotes can hold separators, `\\\"` and `\\\\`. A part without `assign` is skipped, and the first of equal keys counts.",
			Errors:   "an empty separator; more than 100,000 parts",
			Examples: []Example{{`parse_kv("user=ada msg=\"no entry\"").msg`, `"no entry"`}, {`parse_kv("a: 1; b: 2", ";", ":").b`, `"2"`}}},
		special: func(c *checker, cl *call) (node, *Error) {
			args, err := c.checkKinds(cl, 1, kString, kString, kString)
			if err != nil {
				return nil, err
			}
			return c.strictCall(mapOf(plain(kString)), spanOf(cl.at), parsePairs, args...), nil
		},
	}})
}

var errNoSeparator = errors.New("parse_kv: a separator is empty")

func parsePairs(e *Eval, args []value) (value, error) {
	texts := [...]string{"", " ", "="}
	for i := range args {
		texts[i] = args[i].s
	}
	s := texts[0]
	between := texts[1]
	assign := texts[2]
	if between == "" || assign == "" {
		return nullValue, errNoSeparator
	}
	most := strings.Count(s, between) + 1
	if err := cmp.Or(e.step(most), e.build(most), e.work(len(s))); err != nil {
		return nullValue, err
	}
	names, values := fromSlab(&e.names, most)[:0], fromSlab(&e.values, most)[:0]
	for s != "" {
		part, rest, _ := strings.Cut(s, between)
		key, text, ok := strings.Cut(part, assign)
		text = strings.TrimLeft(text, " \t")
		quoted := s[len(part)-len(text):]
		if strings.HasPrefix(text, `"`) {
			text, rest = e.unquote(quoted[1:])
			_, rest, _ = strings.Cut(rest, between)
		} else {
			text = strings.TrimSpace(text)
		}
		key, s = strings.TrimSpace(key), rest
		if ok && key != "" {
			names, values = append(names, key), append(values, value{k: kString, s: text})
		}
	}
	return e.objectValue(names, values), nil
}

// unquote returns the text up to the closing quote, or all of it, and what follows.
func (e *Eval) unquote(s string) (text, rest string) {
	dst := e.arena
	for ; s != "" && s[0] != '"'; s = s[1:] {
		if strings.HasPrefix(s, `\"`) || strings.HasPrefix(s, `\\`) {
			s = s[1:]
		}
		dst = append(dst, s[0])
	}
	return e.added(dst), strings.TrimPrefix(s, `"`)
}
