package expr

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/text/scalar"
	"github.com/millrace/millrace/operators/columnar"
)

var arrayFunctions = []builtin{
	{
		Function: Function{Name: "split", Category: "arrays", Signatures: []string{"split(s string, sep string) [string]"},
			Doc:      "The parts between the separators. `split(s, sep)[i]` is null where there is no such part; negative `i` counts from the end.",
			Nulls:    "null in, null out",
			Examples: []Example{{`split("a,b", ",")`, `["a", "b"]`}, {`split("a,b,c", ",")[1]`, `"b"`}, {`split("a,b,c", ",")[-1]`, `"c"`}, {`split("a,b", ",")[7]`, "nil"}}},
		special: checkSplit,
	},
	arrayFunction("first", "first(a [T]) T", "The first element; null if there is none.", Example{`first(split("a,b", ","))`, `"a"`}, checkEnd),
	arrayFunction("last", "last(a [T]) T", "The last element; null if there is none.", Example{`last(split("a,b", ","))`, `"b"`}, checkEnd),
	arrayFunction("join", "join(a [string], sep string) string", "The elements joined; null if one is null.", Example{`join(split("a,b", ","), "+")`, `"a+b"`}, checkJoin),
	arrayFunction("sort", "sort(a [T][, order string]) [T]", "The elements in ascending order, or descending with `\"desc\"`. Nulls come last.", Example{`sort([10, 9])`, `[9, 10]`}, checkSort),
	arrayFunction("reverse", "reverse(a [T]) [T]", "The elements in reverse order.", Example{`reverse(split("a,b", ","))`, `["b", "a"]`}, checkReverse),
	arrayFunction("uniq", "uniq(a [T]) [T]", "The distinct elements, in order of first occurrence.", Example{`uniq(split("a,b,a", ","))`, `["a", "b"]`}, checkUniq),
	arrayFunction("mean", "mean(a [number]) float64", "The mean of the elements; 0 if there are none, null if one is null.", Example{`mean([1, 2])`, "1.5"}, average(mean)),
	arrayFunction("median", "median(a [number]) float64", "The median of the elements; 0 if there are none, null if one is null.", Example{`median(fromJSON("[1, 2, 9]"))`, "2.0"}, average(median)),
}

func arrayFunction(name, signature, doc string, example Example, check func(*checker, *call) (node, *Error)) builtin {
	return builtin{
		Function: Function{Name: name, Category: "arrays", Signatures: []string{signature}, Doc: doc,
			Errors:   "JSON that is not an array",
			Examples: []Example{example}},
		special: check,
	}
}

func argumentCount(cl *call) *Error {
	return errorAt(cl.at, "argument-count", "", "%s does not take %d argument%s", cl.name, len(cl.args), plural(len(cl.args))).withUsage(builtins[cl.name].Signatures[0])
}

// needList checks that the argument of a function is a list, or makes JSON check it for each row.
func (c *checker) needList(n node, function string) (node, *Error) {
	switch i := n.info(); i.t.kind {
	case kList:
		return n, nil
	case kJSON, kAny:
		return c.convert(n, untypedList), nil
	default:
		hint := "arrays come from lists, split(s, sep), JSON and [a, b]"
		return nil, c.errorf(i, "type-mismatch", hint, "%s works on an array, got %s", function, i.t.kind).ifAggregate(function)
	}
}

// checkKinds types the arguments of a call, of which those after the first required are optional.
func (c *checker) checkKinds(cl *call, required int, kinds ...kind) ([]node, *Error) {
	if len(cl.args) < required || len(cl.args) > len(kinds) {
		return nil, argumentCount(cl)
	}
	args, err := c.checkArgs(cl, 0)
	for i := 0; i < len(args) && err == nil; i++ {
		if kinds[i] == kList {
			args[i], err = c.needList(args[i], cl.name)
		} else if kinds[i] == kObject {
			args[i], err = c.needObject(args[i], cl.name)
		} else if kinds[i] != kAny {
			args[i], err = c.need(args[i], kinds[i], fmt.Sprintf("argument %d of %s", i+1, cl.name))
		}
	}
	return args, err
}

func checkSplit(c *checker, cl *call) (node, *Error) {
	args, err := c.checkKinds(cl, 2, kString, kString, kInt)
	if err != nil {
		return nil, err
	}
	call := c.strictCall(listOf(plain(kString)), spanOf(cl.at), split, args...)
	if len(args) == 3 {
		return call, nil
	}
	return named("split", withColumns(call, splitColumns)), nil
}

// split takes the text, the separator and optionally the largest number of parts.
func split(e *Eval, args []value) (value, error) {
	limit := MaxSteps + 1
	if len(args) == 3 && args[2].i >= 0 {
		limit = int(min(args[2].i, int64(limit)))
	}
	s, sep := args[0].s, args[1].s
	n := strings.Count(s, sep) + 1
	if sep == "" {
		n -= 2 // one for each character
	}
	n = min(n, limit)
	if err := cmp.Or(e.step(n), e.build(n), e.work(len(s))); err != nil {
		return nullValue, err
	}
	elems := fromSlab(&e.values, n)
	for i := range elems {
		part := s
		switch {
		case i == n-1:
		case sep == "":
			part = s[:runeOffset(s, 1)]
			s = s[len(part):]
		default:
			part, s, _ = strings.Cut(s, sep)
		}
		elems[i] = value{k: kString, s: part}
	}
	return e.listValue(elems), nil
}

// splitPart returns part i of s, as split(s, sep)[i].
func splitPart(s, sep string, i int64) (string, error) {
	if i == -1 && len(sep) == 1 { // a longer separator can overlap itself
		return s[strings.LastIndexByte(s, sep[0])+1:], nil
	}
	if i < 0 {
		n := int64(strings.Count(s, sep)) + 1
		if sep == "" {
			n = runeCount(s)
		}
		if i += n; i < 0 {
			return "", errNull
		}
	}
	if sep == "" {
		start := runeOffset(s, i)
		if start == len(s) {
			return "", errNull
		}
		return s[start : start+runeOffset(s[start:], 1)], nil
	}
	if len(sep) == 1 {
		s, i = skipParts(s, sep[0], i)
	}
	for ; i > 0; i-- {
		_, rest, found := strings.Cut(s, sep)
		if !found {
			return "", errNull
		}
		s = rest
	}
	part, _, _ := strings.Cut(s, sep)
	return part, nil
}

// skipParts drops up to n parts of s, looking at eight bytes at a time. It returns the rest, which
// can begin within a part if some remain to be dropped, and their number.
func skipParts(s string, sep byte, n int64) (string, int64) {
	for ; n > 0 && len(s) >= 8; s = s[8:] {
		found := findInWord(s, sep)
		count := int64(bits.OnesCount64(found))
		if count >= n {
			for ; n > 1; n-- {
				found &= found - 1
			}
			return s[bits.TrailingZeros64(found)/8+1:], 0
		}
		n -= count
	}
	return s, n
}

// findInWord returns the high bit of each of the first eight bytes of s that equals c.
func findInWord(s string, c byte) uint64 {
	w := binary.LittleEndian.Uint64(scalar.Text(s)) ^ eachByte*uint64(c)
	return ^((w&^highBits + ^uint64(highBits)) | w) & highBits
}

// checkEnd types first and last. Like a JSON member, they are null for JSON of another kind.
func checkEnd(c *checker, cl *call) (node, *Error) {
	args, err := c.checkKinds(cl, 1, kAny)
	if err != nil {
		return nil, err
	}
	list, err := c.needList(args[0], cl.name)
	if err != nil {
		return nil, err
	}
	last := cl.name == "last"
	var whole columnFunc
	if args[0].info().t.kind == kList {
		whole = endColumns(last)
	}
	return withColumns(c.strictCall(shapeOf(list).elem.orUntyped().orNull(true), spanOf(cl.at), func(_ *Eval, args []value) (value, error) {
		if args[0].k != kList || len(args[0].elems()) == 0 {
			return nullValue, nil
		}
		elems := args[0].elems()
		return elems[b2i(last)*(len(elems)-1)], nil
	}, args[0]), whole), nil
}

func checkJoin(c *checker, cl *call) (node, *Error) {
	args, err := c.checkKinds(cl, 1, kList, kString)
	if err != nil {
		return nil, err
	}
	elem := shapeOf(args[0]).elem.orUntyped()
	if elem.kind != kString && elem.kind != kAny {
		return nil, c.errorf(args[0].info(), "type-mismatch", "convert them with map(a, string(#))", "join joins strings, got %s", elem.kind)
	}
	call := c.strictCall(plain(kString).orNull(elem.null), spanOf(cl.at), join, args...)
	if elem.kind != kString || len(args) == 1 {
		return call, nil
	}
	return shortJoin(withColumns(call, joinColumns), args), nil
}

func join(e *Eval, args []value) (value, error) {
	elems, sep := args[0].elems(), ""
	if len(args) == 2 {
		sep = args[1].s
	}
	if err := e.step(len(elems)); err != nil {
		return nullValue, err
	}
	dst := e.arena
	for i, v := range elems {
		if v, err := v.as(kString); err != nil || v.null {
			return nullValue, err
		}
		if i > 0 {
			dst = append(dst, sep...)
		}
		if dst = append(dst, v.s...); len(dst)-len(e.arena) > MaxValueBytes {
			return nullValue, errTooLong
		}
	}
	s := e.added(dst)
	return value{k: kString, s: s}, e.work(len(s))
}

// rearrange returns a function that copies its list and lets change reorder or shorten the copy.
func rearrange(change func(e *Eval, elems, more []value) ([]value, error)) rowFunc {
	return func(e *Eval, args []value) (value, error) {
		elems := args[0].elems()
		if err := cmp.Or(e.step(len(elems)), e.build(len(elems))); err != nil {
			return nullValue, err
		}
		elems, err := change(e, cloneInSlab(&e.values, elems), args[1:])
		return e.listValue(elems), err
	}
}

func checkReverse(c *checker, cl *call) (node, *Error) {
	args, err := c.checkKinds(cl, 1, kList)
	if err != nil {
		return nil, err
	}
	return named("reverse", withColumns(c.strictCall(shapeOf(args[0]), spanOf(cl.at), rearrange(func(_ *Eval, elems, _ []value) ([]value, error) {
		slices.Reverse(elems)
		return elems, nil
	}), args...), reverseColumns)), nil
}

func checkSort(c *checker, cl *call) (node, *Error) {
	args, err := c.checkKinds(cl, 1, kList, kString)
	if err != nil {
		return nil, err
	}
	s := shapeOf(args[0])
	if s.elem.kind.nested() {
		return nil, c.errorf(args[0].info(), "type-mismatch", "pick what to sort with map(a, .name)", "sort has no order for %s", s.elem.kind)
	}
	return c.strictCall(s, spanOf(cl.at), rearrange(sortElements), args...), nil
}

func sortElements(e *Eval, elems, more []value) (_ []value, err error) {
	sign := 1
	switch {
	case len(more) == 0 || more[0].s == "asc":
	case more[0].s == "desc":
		sign = -1
	default:
		return nil, fmt.Errorf(`sort: the order is "asc" or "desc", not %q`, clip(more[0].s, 40))
	}
	slices.SortFunc(elems, func(a, b value) (c int) {
		if a.null || b.null || err != nil {
			return b2i(a.null) - b2i(b.null)
		}
		c, err = e.compare(&a, &b)
		return sign * c
	})
	return elems, err
}

// compare is order with an error for values that have none.
func (e *Eval) compare(a, b *value) (int, error) {
	c, ok := order(a, b)
	if !ok {
		return 0, errors.New("cannot compare " + a.k.String() + " with " + b.k.String())
	}
	return c, e.work(min(len(a.s), len(b.s)))
}

func checkUniq(c *checker, cl *call) (node, *Error) {
	args, err := c.checkKinds(cl, 1, kList)
	if err != nil {
		return nil, err
	}
	return c.strictCall(shapeOf(args[0]), spanOf(cl.at), rearrange(uniq), args...), nil
}

type bucket struct {
	text   string
	number float64
}

// uniq compares an element only with those of the same text or about the same number.
func uniq(e *Eval, elems, _ []value) ([]value, error) {
	if len(e.buckets) > 64 || e.buckets == nil { // clearing costs as much as the map has ever held
		e.buckets = map[bucket]int{}
	}
	clear(e.buckets)
	kept := elems[:0]
	e.order = e.order[:0] // by element of kept: 1 + the next in its bucket, or 0
next:
	for _, v := range elems {
		var b bucket
		switch {
		case v.null || v.k.nested():
		case v.k.numeric():
			b.number = v.float()
		case v.k.lane() == laneText:
			b.text = v.s
		default:
			b.number = float64(v.i)
		}
		last := 0
		for i := e.buckets[b]; i != 0; last, i = i, e.order[i-1] {
			same, err := e.equal(&v, &kept[i-1])
			if err = cmp.Or(err, e.step(min(last, 1))); err != nil {
				return nil, err
			}
			if same {
				continue next
			}
		}
		if err := e.work(len(b.text)); err != nil {
			return nil, err
		}
		kept, e.order = append(kept, v), append(e.order, 0)
		if last == 0 {
			e.buckets[b] = len(kept)
		} else {
			e.order[last-1] = len(kept)
		}
	}
	return kept, nil
}

// leafShape returns the common shape of what flatten returns for the arguments.
func leafShape(args []node) *shape {
	shapes := partShapes(args)
	for i := range shapes {
		for shapes[i].kind == kList {
			shapes[i] = shapes[i].elem
		}
	}
	return commonOf(shapes).orUntyped()
}

// leaves returns what flatten appends, in memory that the next call reuses.
func (e *Eval) leaves(values []value) (_ []value, err error) {
	e.flat, err = e.flatten(e.flat[:0], values)
	return e.flat, err
}

// flatten appends the values to dst, and in place of a list its elements.
func (e *Eval) flatten(dst, values []value) (_ []value, err error) {
	for i := 0; i < len(values) && err == nil; i++ {
		if v := &values[i]; v.k != kList || v.null {
			dst = append(dst, *v)
		} else if err = e.step(len(v.elems())); err == nil {
			dst, err = e.flatten(dst, v.elems())
		}
	}
	return dst, err
}

// extremeOfLists types min and max where an argument is a list or untyped.
func (c *checker) extremeOfLists(cl *call, args []node, greater bool) (node, *Error) {
	args, _ = c.promoteLiterals(args)
	s := leafShape(args)
	if s.kind == kObject || s.kind == kBool {
		return nil, c.errorf(args[0].info(), "type-mismatch", "", "%s has no order for %s", cl.name, s.kind)
	}
	return c.strictCall(s.orNull(true), spanOf(cl.at), func(e *Eval, args []value) (value, error) {
		values, err := e.leaves(args)
		if err != nil || len(values) == 0 || slices.ContainsFunc(values, func(v value) bool { return v.null }) {
			return nullValue, err
		}
		best := &values[0]
		for i := range values {
			c, err := e.compare(&values[i], best)
			if err != nil {
				return nullValue, err
			}
			if values[i].isNaN() || !best.isNaN() && c != 0 && c > 0 == greater {
				best = &values[i]
			}
		}
		return *best, nil
	}, args...), nil
}

// average types mean or median. of returns the result as a fraction. Decimals are counted in their
// units, so that only the last division rounds.
func average(of func(numbers []float64) (sum float64, count int)) func(*checker, *call) (node, *Error) {
	return func(c *checker, cl *call) (node, *Error) {
		args, err := c.checkArgs(cl, 1)
		if err != nil {
			return nil, err
		}
		k := leafShape(args).kind
		if !k.numeric() && k != kDuration && k != kAny {
			return nil, c.errorf(args[0].info(), "type-mismatch", castHint(k, kFloat), "%s takes numbers, got %s", cl.name, k)
		}
		if !k.isDecimal() {
			k = kFloat
		}
		return c.strictCall(plain(kFloat).orNull(true), spanOf(cl.at), func(e *Eval, args []value) (value, error) {
			values, err := e.leaves(args)
			if err != nil || len(values) == 0 {
				return value{k: kFloat}, err
			}
			numbers := fromPool(&e.floats, len(values))
			defer toPool(&e.floats, numbers)
			for i := range values {
				v := &values[i]
				if v.k == kInt && k == kFloat && !v.null {
					numbers[i] = float64(v.i)
					continue
				}
				if *v, err = v.as(k); err != nil || v.null {
					return nullValue, err
				}
				numbers[i] = v.f
				if k != kFloat {
					numbers[i] = float64(v.i)
				}
			}
			sum, n := of(numbers)
			return value{k: kFloat, f: sum / (float64(n) * float64(columnar.PowersOfTen[fractionDigits(k)]))}, nil
		}, args...), nil
	}
}

func mean(numbers []float64) (sum float64, count int) {
	for _, x := range numbers {
		sum += x
	}
	return sum, len(numbers)
}

func median(numbers []float64) (sum float64, count int) {
	slices.Sort(numbers)
	return mean(numbers[(len(numbers)-1)/2 : len(numbers)/2+1])
}
