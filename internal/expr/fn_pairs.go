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
			return named("parse_kv", c.strictCall(mapOf(plain(kString)), spanOf(cl.at), parsePairs, args...)), nil
		},
	}})
}

var errNoSeparator = errors.New("parse_kv: a separator is empty")

// separators returns what stands between two pairs and within one, from the optional arguments.
func separators(args []value) (between, assign string) {
	texts := [...]string{" ", "="}
	for i := range args {
		texts[i] = args[i].s
	}
	return texts[0], texts[1]
}

func parsePairs(e *Eval, args []value) (value, error) {
	s := args[0].s
	between, assign := separators(args[1:])
	if between == "" || assign == "" {
		return nullValue, errNoSeparator
	}
	most := strings.Count(s, between) + 1
	if err := cmp.Or(e.step(most), e.build(most), e.work(len(s))); err != nil {
		return nullValue, err
	}
	names, values := fromSlab(&e.names, most)[:0], fromSlab(&e.values, most)[:0]
	for s != "" {
		var key, text string
		if key, text, s = e.nextPair(s, between, assign); key != "" {
			names, values = append(names, key), append(values, value{k: kString, s: text})
		}
	}
	return e.objectValue(names, values), nil
}

// nextPair reads the first part of s. The key is empty if the part is to be skipped.
func (e *Eval) nextPair(s, between, assign string) (key, text, rest string) {
	part, rest, _ := strings.Cut(s, between)
	key, text, ok := strings.Cut(part, assign)
	if !ok {
		return "", "", rest
	}
	for text != "" && (text[0] == ' ' || text[0] == '\t') {
		text = text[1:]
	}
	if strings.HasPrefix(text, `"`) {
		text, rest = e.unquote(s[len(part)-len(text)+1:])
		_, rest, _ = strings.Cut(rest, between)
	} else {
		text = strings.TrimSpace(text)
	}
	return strings.TrimSpace(key), text, rest
}

// pairColumns returns the column form of parse_kv(s, args...)[name], or nil unless the separators are constants.
func pairColumns(args []node, name string) converter {
	consts := make([]value, len(args))
	for i, a := range args {
		consts[i], _ = constOf(a)
	}
	between, assign := separators(consts)
	if between == "" || assign == "" || name == "" {
		return nil
	}
	return func(e *Eval, v *vec, sel []int32) vec {
		out, longest := e.newVec(laneText), 0
		rows := e.notNull(v, e.rows(sel))
		e.nullExcept(&out, sel, rows)
		for _, i := range rows {
			s, key := v.str(i), ""
			for longest = max(longest, len(s)); s != "" && key != name; {
				key, out.text[i], s = e.nextPair(s, between, assign)
			}
			if key != name {
				e.setNull(&out, i)
			}
		}
		e.charge(stepsPerByte*(longest+1), 0)
		return out
	}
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
