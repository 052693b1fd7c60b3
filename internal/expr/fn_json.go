package expr

import (
	"cmp"
	"encoding/json"
	"errors"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/internal/text/scalar"
)

var jsonFunctions = []builtin{
	{
		Function: Function{Name: "fromJSON", Category: "json",
			Doc:      "Parses a string as JSON. Access members with `.name` and `[0]`, and convert them with `int`, `float`, `string` or `bool`.",
			Errors:   "text that is not JSON",
			Examples: []Example{{`int(fromJSON("{\"a\": [1, 2]}").a[1])`, "2"}}},
		overloads: []overload{{params: []param{p("s", kString)}, result: typ{kind: kJSON}, fails: true, fn: fn1[string, string](validJSON)}},
	},
	{
		Function: Function{Name: "json", Category: "json", Signatures: []string{"json(x) json"},
			Doc:      "Converts an array, an object or any other value to JSON. To parse a string use `fromJSON`.",
			Errors:   "a value that JSON cannot hold, such as NaN",
			Examples: []Example{{`json(split("a,b", ","))`, `fromJSON("[\"a\",\"b\"]")`}}},
		overloads: []overload{{params: []param{p("j", kJSON)}, result: typ{kind: kJSON}, cost: costLoop, fn: fn1[string, string](sameText)}},
	},
}

var (
	errNotJSON = failedIn("fromJSON", "the text is not JSON")
	errBadJSON = errors.New("the JSON value is malformed")
)

func validJSON(s string) (string, error) {
	// ValidEnd is quicker, but refuses white space around the value, very deep values and invalid UTF-8.
	if text := scalar.Text(s); (s == "" || jsonscan.ValidEnd(text, 0) != len(s)) && !json.Valid(text) {
		return "", errNotJSON
	}
	return s, nil
}

// member returns the value of the first member with that name; null if there is none, or it
// is null, or j is not an object.
func member(j, name string) (string, error) {
	start, err := memberStart(j, name)
	if err != nil {
		return "", err
	}
	end, ok := valueEnd(scalar.Text(j), start)
	if !ok {
		return "", errBadJSON
	}
	return notJSONNull(j[start:end])
}

// memberStart returns the position of the value of the first member with that name, or errNull.
// Every path into JSON runs this loop, so it does without a jsonCursor.
func memberStart(j, name string) (int, error) {
	text := scalar.Text(j)
	at := jsonscan.SkipSpace(text, 0)
	if at == len(j) || j[at] != '{' {
		return 0, errNull
	}
	for first := true; ; first = false {
		if at = jsonscan.SkipSpace(text, at+1); first && at < len(j) && j[at] == '}' {
			return 0, errNull
		}
		if at == len(j) || j[at] != '"' {
			return 0, errBadJSON
		}
		end := jsonscan.SkipString(text, at+1)
		colon := jsonscan.SkipSpace(text, end)
		if end == 0 || colon == len(j) || j[colon] != ':' {
			return 0, errBadJSON
		}
		start := jsonscan.SkipSpace(text, colon+1)
		if start == len(j) {
			return 0, errBadJSON
		}
		if sameKey(j[at:end], name) {
			return start, nil
		}
		end, ok := valueEnd(text, start)
		switch at = jsonscan.SkipSpace(text, end); {
		case !ok || at == len(j) || j[at] != ',' && j[at] != '}':
			return 0, errBadJSON
		case j[at] == '}':
			return 0, errNull
		}
	}
}

// element returns element i of an array; negative counts from the end. Null if there is
// none, or it is null, or j is not an array.
func element(j string, i int64) (string, error) {
	if i < 0 {
		n, ok, err := jsonCount(j, '[', ']')
		if err != nil || !ok || i+n < 0 {
			return "", cmp.Or(err, errNull)
		}
		i += n
	}
	sc := jsonCursor{text: j}
	sc.space()
	if !sc.take('[') {
		return "", errNull
	}
	for ; sc.more(']'); i-- {
		val, ok := sc.value()
		if !ok {
			return "", errBadJSON
		}
		if i == 0 {
			return notJSONNull(val)
		}
	}
	return "", sc.missing()
}

func notJSONNull(val string) (string, error) {
	if val == "null" {
		return "", errNull
	}
	return val, nil
}

// jsonCount counts the elements of an array or the members of an object; ok is
// false if j is not one.
func jsonCount(j string, open, end byte) (n int64, ok bool, err error) {
	sc := jsonCursor{text: j}
	sc.space()
	if !sc.take(open) {
		return 0, false, nil
	}
	for ; sc.more(end); n++ {
		if end == '}' {
			if _, ok := sc.key(); !ok {
				return 0, true, errBadJSON
			}
		}
		if _, ok := sc.value(); !ok {
			return 0, true, errBadJSON
		}
	}
	if sc.bad {
		return 0, true, errBadJSON
	}
	return n, true, nil
}

func jsonLen(j string) (int64, error) {
	if n, ok, err := jsonCount(j, '[', ']'); ok {
		return n, err
	}
	if n, ok, err := jsonCount(j, '{', '}'); ok {
		return n, err
	}
	s := trimJSON(j)
	switch {
	case s == "null":
		return 0, errNull
	case len(s) > 0 && s[0] == '"':
		text, err := unquoteJSON(nil, s)
		return int64(utf8.RuneCount(text)), err
	}
	return 0, failedIn("len", "%s has no length", clip(s, 40))
}

func jsonToInt(j string) (int64, error) {
	s, err := jsonScalar(j)
	if err != nil {
		return 0, err
	}
	x, err := textToInt(s)
	if err != nil && err != errIntRange {
		return 0, failedIn("int", "%s is not an integer", clip(trimJSON(j), 40))
	}
	return x, err
}

func jsonToFloat(j string) (float64, error) {
	s, err := jsonScalar(j)
	if err != nil {
		return 0, err
	}
	x, err := textToFloat(s)
	if err != nil {
		return 0, failedIn("float", "%s is not a valid float64", clip(trimJSON(j), 40))
	}
	return x, nil
}

func jsonToBool(j string) (uint8, error) {
	s, err := jsonScalar(j)
	if err != nil {
		return 0, err
	}
	b, err := textToBool(s)
	if err != nil {
		return 0, failedIn("bool", "%s is neither true nor false", clip(trimJSON(j), 40))
	}
	return b, nil
}

// jsonScalar returns the text of a JSON value, a string's without its quotes.
func jsonScalar(j string) (string, error) {
	s := trimJSON(j)
	switch {
	case s == "null":
		return "", errNull
	case len(s) > 1 && s[0] == '"':
		return s[1 : len(s)-1], nil // numbers, booleans and times need no escapes
	}
	return s, nil
}

func jsonToText(dst []byte, j string) ([]byte, error) {
	s := trimJSON(j)
	switch {
	case s == "null":
		return nil, errNull
	case len(s) > 0 && s[0] == '"':
		return unquoteJSON(dst, s)
	}
	return append(dst, s...), nil
}
