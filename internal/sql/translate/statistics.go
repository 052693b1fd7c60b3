package translate

import (
	"strconv"

	"github.com/millrace/millrace/internal/contract/funcnames"
)

// ofSample returns the translation to variance or stddev.
func ofSample(name string) translation {
	return func(t *translator, args []term) term {
		t.refuseDistinct()
		return t.overRows(name, doubleType, args[0]).withClass(fractionClass(args[0]))
	}
}

// ofPopulation returns the translation by a template of the population's variance.
func ofPopulation(template string) translation {
	return func(t *translator, args []term) term {
		t.refuseDistinct()
		variance := t.build("$1 / $2", t.squares(args[0]), t.count(args))
		return t.build(template, variance).withClass(fractionClass(args[0]))
	}
}

// squares returns the sum of the squared distances from the mean.
func (t *translator) squares(x term) term {
	if x.isFloat() { // a single NaN or infinity gives NaN
		return t.build("$2 == 1 ? $3 - $3 : $1 * ($2 - 1)", t.overRows("variance", doubleType, x), t.count([]term{x}), t.overRows("sum", doubleType, x))
	}
	return t.build("$2 == 1 ? 0.0 : $1 * ($2 - 1)", t.overRows("variance", doubleType, x), t.count([]term{x}))
}

// products returns the sum of the products of the distances from the means. Of two formulas, one loses digits if
// the means are large, and the other if one variance is, so each group takes the better.
func (t *translator) products(x, y term) term {
	of := func(name string, v term) term { return t.overRows(name, doubleType, v) }
	return t.build("$1 == 1 or $2 == 0 or $3 == 0 ? $6 - $6 : abs($4 * $5) < ($2 + $3) * $1 * $1 ? $6 - $4 * $5 / $1 : ($7 - $2 - $3) * ($1 - 1) / 2",
		t.count([]term{x}), of("variance", x), of("variance", y), of("sum", x), of("sum", y), of("sum", t.infix("*", x, y)), of("variance", t.infix("+", x, y)))
}

// ofPairs returns the translation of a function of y and x. Its template has the number of pairs, the means of x and y,
// their sums of squares, and the sum of products.
func ofPairs(template string) translation {
	return func(t *translator, args []term) term {
		t.refuseDistinct()
		y, x := t.build("$2 == nil ? nil : $1", args...), t.build("$1 == nil ? nil : $2", args...)
		return t.build(template, t.count([]term{x}), t.average([]term{x}), t.average([]term{y}), t.squares(x), t.squares(y), t.products(x, y))
	}
}

// percentiles returns the translation that applies f to a constant fraction, or to each of an array.
func percentiles(f func(t *translator, of sortKey, fraction float64) term) translation {
	return func(t *translator, args []term) term {
		one := func(x term) term {
			fraction := required[float64](t, t.convert(x, doubleType))
			if !(fraction >= 0 && fraction <= 1) {
				return t.refuse(x.at, "bad-argument", "write 0.5 for the median", "%s is not between 0 and 1", t.source(x))
			}
			return f(t, t.group.order[0], fraction)
		}
		if len(args[0].items) == 0 {
			return one(args[0])
		}
		all := t.mapElements(args[0], one)
		return t.build("$1[0] == nil ? nil : $1", all).like(all.Type)
	}
}

func (t *translator) continuous(of sortKey, fraction float64) term {
	if !of.isNumber() && !of.isInterval() {
		return t.mismatch(of.term, doubleType)
	}
	if of.desc {
		fraction = 1 - fraction
	}
	out := t.overRows("exact_percentile", doubleType, of.term, numberText(fraction*100))
	if of.Interval {
		return t.meanInterval(out, of.term)
	}
	return out
}

func (t *translator) median(args []term) term {
	t.refuseDistinct()
	return t.continuous(sortKey{term: args[0]}, 0.5)
}

// sorted returns the values of a group that are not null.
func (t *translator) sorted(of sortKey) term {
	t.sortable(of.term)
	values := t.overRows("collect", arrayOf(of.Type), of.term)
	if of.desc {
		return t.build(`sort($1, "desc")`, values)
	}
	return t.build("sort($1)", values)
}

func (t *translator) discrete(of sortKey, fraction float64) term {
	const name = "percentile_disc"
	exactly := func(f float64) term { return constantTerm(strconv.FormatFloat(f, 'g', -1, 64), doubleType) }
	if funcnames.IsOwn(name) || !of.isNumber() && !of.isInterval() && !of.isTime() {
		return t.build("len($1) > 0 ? $1[int(ceil(len($1) * $2)) - int($2 > 0)] : nil", t.sorted(of), exactly(fraction)).like(of.Type)
	}
	switch {
	case of.desc && fraction == 0:
		fraction = 1
	case of.desc:
		fraction = -fraction
	}
	return t.overRows(name, of.Type, of.term, exactly(fraction))
}

// mode finds the first of the longest runs of equal values.
func (t *translator) mode([]term) term {
	of := t.group.order[0]
	return t.let(t.sorted(of), func(values term) term {
		bounds := t.build("filter(0 .. len($1), # == 0 or # == len($1) or $1[#] != $1[# - 1])", values)
		return t.build("len($1) > 0 ? $1[$2[sortBy(0 .. len($2) - 2, $2[#] - $2[# + 1])[0]]] : nil", values, bounds).like(of.Type)
	})
}
