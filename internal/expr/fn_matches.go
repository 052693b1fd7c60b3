package expr

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/text/regex"
)

func init() {
	addBuiltins([]builtin{{
		Function: Function{Name: "regex_replace", Category: "strings",
			Doc:    "Replaces every match of the pattern. In `with`, `$1` or `${1}` is a group, `$name` a named group, `$0` the match, and `$$` a dollar sign.",
			Errors: "more than 100,000 matches; a result longer than 1 MiB",
			Examples: []Example{{`regex_replace("/users/42/orders/7", "[0-9]+", ":id")`, `"/users/:id/orders/:id"`},
				{`regex_replace("Lovelace, Ada", "(\\w+), (\\w+)", "$2 $1")`, `"Ada Lovelace"`}}},
		overloads: []overload{{params: []param{p("s", kString), fixed("pattern", kString), fixed("with", kString)},
			result: typ{kind: kString}, fails: true, cost: costHeavy, weight: repeatedSearch, bind: bindReplace}},
	}, {
		Function: Function{Name: "regex_extract_all", Category: "strings",
			Signatures: []string{"regex_extract_all(s string, pattern string constant[, group constant]) [string]"},
			Doc:        "What `regex_extract` gives, for every match. A group that takes no part in a match gives an empty string.",
			Errors:     "more than 100,000 matches",
			Examples:   []Example{{`regex_extract_all("#go and #sql", "#(\\w+)")`, `["go", "sql"]`}, {`regex_extract_all("none", "[0-9]")`, "[]"}}},
		special: checkExtractAll,
	}})
}

var errMatches = fmt.Errorf("the pattern matches more than %d times", MaxSteps)

// repeatedSearch is the weight of finding all matches. At worst each search reads the rest of the text.
func repeatedSearch(args []node) weight {
	size := patternSize(args)(nil)
	return func(args []value) int { return size * (1 + len(args[0].s)/2) }
}

// replacement is what regex_replace writes for a match: texts[0], groups[0], texts[1] and so on.
type replacement struct {
	texts  []string
	groups []int
}

var groupReference = regexp.MustCompile(`\$(\$|\d+|\{\w+\}|[A-Za-z_]\w*)|\\[1-9]`)

func parseReplacement(re *regexp.Regexp, with string) (*replacement, *argError) {
	r := &replacement{}
	text := ""
	done := 0
	for _, m := range groupReference.FindAllStringIndex(with, -1) {
		reference := with[m[0]:m[1]]
		text, done = text+with[done:m[0]], m[1]
		name := strings.Trim(reference[1:], "{}")
		group, err := strconv.Atoi(name)
		if err != nil {
			group = re.SubexpIndex(name)
		}
		switch exists := group >= 0 && group <= re.NumSubexp(); {
		case name == "$":
			text += "$"
		case reference[0] == '\\' && exists:
			return nil, &argError{2, reference + " is not how a group is written", "write $" + name}
		case reference[0] == '\\':
			text += reference
		case !exists:
			return nil, &argError{2, "the pattern has no group " + name, "for a dollar sign write $$"}
		default:
			r.texts = append(r.texts, text)
			r.groups = append(r.groups, group)
			text = ""
		}
	}
	r.texts = append(r.texts, text+with[done:])
	return r, nil
}

func bindReplace(consts []value) (kernel, *argError) {
	re, fault := compilePattern(consts[1].s, 1)
	if fault != nil {
		return nil, fault
	}
	r, fault := parseReplacement(re, consts[2].s)
	if fault != nil {
		return nil, fault
	}
	series := regex.NewSeries(re, r.groups)
	return perEval(func(e *Eval) kernel {
		scanner := e.patterns.NewScanner(series)
		return text1[string](func(dst []byte, s string) ([]byte, error) {
			matches := scanner.All(s, MaxSteps+1)
			if len(matches) > MaxSteps {
				return nil, errMatches
			}
			return r.apply(dst, s, matches)
		})
	}), nil
}

func (r *replacement) apply(dst []byte, s string, matches []regex.Match) ([]byte, error) {
	limit, done := len(dst)+MaxValueBytes, 0
	for _, m := range matches {
		dst, done = append(append(dst, s[done:m.From]...), r.texts[0]...), m.To
		for k := 0; k < len(m.Groups) && len(dst) <= limit; k++ {
			dst = append(append(dst, m.Groups[k]...), r.texts[k+1]...)
		}
		if len(dst) > limit {
			return nil, errTooLong
		}
	}
	if len(dst)+len(s)-done > limit {
		return nil, errTooLong
	}
	return append(dst, s[done:]...), nil
}

func checkExtractAll(c *checker, cl *call) (node, *Error) {
	args, err := c.checkKinds(cl, 2, kString, kString, kAny)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(args[1:], func(a node) bool { return !isConst(a) }); i >= 0 {
		return nil, c.errorf(args[1+i].info(), "not-constant", "", "the pattern and the group of regex_extract_all must be constants")
	}
	series, fault := extractionSeries(args)
	if fault != nil {
		return nil, c.errorf(args[fault.arg].info(), "bad-argument", fault.hint, "%s", fault.msg)
	}
	weigh := repeatedSearch(args)
	extract := perEval(func(e *Eval) kernel {
		scanner := e.patterns.NewScanner(series)
		return fnValues(func(e *Eval, args []value) (value, error) {
			if err := e.workEach(len(args[0].s), weigh(args)); err != nil {
				return nullValue, err
			}
			matches := scanner.All(args[0].s, MaxSteps+1)
			if err := cmp.Or(e.step(len(matches)), e.build(len(matches))); err != nil {
				return nullValue, err
			}
			elems := fromSlab(&e.values, len(matches))
			for i, m := range matches {
				elems[i] = value{k: kString, s: m.Groups[0]}
			}
			return e.listValue(elems), nil
		})
	})
	return c.strictCall(listOf(plain(kString)), spanOf(cl.at), extract.row, args[0]), nil
}

// extractionSeries compiles the constant arguments of regex_extract_all.
func extractionSeries(args []node) (*regex.Series, *argError) {
	pattern, _ := constOf(args[1])
	re, fault := compilePattern(pattern.s, 1)
	if fault != nil {
		return nil, fault
	}
	group := min(1, re.NumSubexp())
	if len(args) == 3 {
		if k := args[2].info().t.kind; k != kInt && k != kString {
			return nil, &argError{2, "a group has a number or a name, got " + k.String(), ""}
		}
		v, _ := constOf(args[2])
		if group, fault = findGroup(re, v); fault != nil {
			return nil, fault
		}
	}
	return regex.NewSeries(re, []int{group}), nil
}
