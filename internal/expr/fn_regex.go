package expr

import (
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/text/regex"
)

var regexFunctions = []builtin{
	{
		Function: Function{Name: "regex_match", Category: "strings",
			Doc:      "Whether the pattern ([RE2 syntax](https://github.com/google/re2/wiki/Syntax), constant, at most 1 KiB) matches anywhere in the string; the same as `s matches pattern`.",
			Examples: []Example{{`regex_match("id=42", "id=[0-9]+")`, "true"}}},
		overloads: []overload{{params: []param{p("s", kString), fixed("pattern", kString)}, result: typ{kind: kBool}, cost: costHeavy, weight: patternSize, bind: bindMatch}},
	},
	{
		Function: Function{Name: "regex_extract", Category: "strings",
			Doc:      "What the pattern's first group matched, or the group with the given number (0 is the whole match) or name. A group that took no part in the match gives null.",
			Nulls:    "null in, null out; null where nothing matched",
			Examples: []Example{{`regex_extract("from 10.0.0.1 port 22", "from (\\S+)")`, `"10.0.0.1"`}, {`regex_extract("a=1", "(?P<key>\\w+)=(?P<val>\\w+)", "val")`, `"1"`}, {`regex_extract("none", "x(.)")`, "nil"}}},
		overloads: []overload{
			{params: []param{p("s", kString), fixed("pattern", kString)}, result: typ{kString, true}, cost: costHeavy, weight: patternSize, bind: bindExtract},
			{params: []param{p("s", kString), fixed("pattern", kString), fixed("group", kInt)}, result: typ{kString, true}, cost: costHeavy, weight: patternSize, bind: bindExtract},
			{params: []param{p("s", kString), fixed("pattern", kString), fixed("name", kString)}, result: typ{kString, true}, cost: costHeavy, weight: patternSize, bind: bindExtract},
		},
	},
}

// compilePattern compiles the constant pattern that is argument arg.
func compilePattern(pattern string, arg int) (*regexp.Regexp, *argError) {
	if len(pattern) > MaxPatternBytes {
		return nil, &argError{arg, "the pattern is longer than 1 KiB", ""}
	}
	re, err := regexp.Compile(pattern)
	if err != nil {
		return nil, &argError{arg, strings.TrimPrefix(err.Error(), "error parsing regexp: "),
			"patterns use RE2 syntax; in a double-quoted string write \\\\d for \\d"}
	}
	return re, nil
}

// patternSize returns the size of a valid pattern's program. In the worst case a match runs all of it
// for each byte, and copies the positions of the groups each time.
func patternSize(args []node) weight {
	pattern, _ := constOf(args[1])
	size := 1
	if re, err := syntax.Parse(pattern.s, syntax.Perl); err == nil {
		if program, err := syntax.Compile(re.Simplify()); err == nil {
			size = len(program.Inst) * (1 + program.NumCap/32)
		}
	}
	return func([]value) int { return size }
}

func bindMatch(consts []value) (kernel, *argError) {
	re, err := compilePattern(consts[1].s, 1)
	if err != nil {
		return nil, err
	}
	pattern := regex.New(re, 0)
	return perEval(func(e *Eval) kernel {
		m := e.patterns.NewMatcher(pattern)
		return fn1[string, uint8](func(s string) (uint8, error) { return uint8(b2i(m.Match(s))), nil })
	}), nil
}

func bindExtract(consts []value) (kernel, *argError) {
	re, fault := compilePattern(consts[1].s, 1)
	if fault != nil {
		return nil, fault
	}
	group := min(1, re.NumSubexp())
	if len(consts) == 3 {
		if group, fault = findGroup(re, consts[2]); fault != nil {
			return nil, fault
		}
	}
	pattern := regex.New(re, group)
	return perEval(func(e *Eval) kernel {
		m := e.patterns.NewMatcher(pattern)
		return fn1[string, string](func(s string) (string, error) {
			if part, ok := m.Find(s); ok {
				return part, nil
			}
			return "", errNull
		})
	}), nil
}

// findGroup returns the number of a group given by number or name. A name is never empty,
// which is how the two are told apart.
func findGroup(re *regexp.Regexp, v value) (int, *argError) {
	if v.s != "" {
		if i := re.SubexpIndex(v.s); i >= 0 {
			return i, nil
		}
		names := slices.DeleteFunc(re.SubexpNames(), func(s string) bool { return s == "" })
		return 0, &argError{2, fmt.Sprintf("the pattern has no group named %q", v.s), didYouMean(v.s, names)}
	}
	if v.i < 0 || v.i > int64(re.NumSubexp()) {
		return 0, &argError{2, "the pattern has no group " + strconv.FormatInt(v.i, 10), fmt.Sprintf("it has %d", re.NumSubexp())}
	}
	return int(v.i), nil
}
