package sql

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/syntax"
)

// A product is a run of inner joins whose order is still open. push replaces it.
type product struct {
	header
	inputs []node
	terms  []*expr
}

func (b *binder) product(at syntax.Span, left, right node) *product {
	p := &product{header: b.above(left, at, right.head().has)}
	for _, side := range []node{left, right} {
		if inner, ok := side.(*product); ok {
			p.inputs = append(p.inputs, inner.inputs...)
			p.terms = append(p.terms, inner.terms...)
		} else {
			p.inputs = append(p.inputs, side)
		}
	}
	return p
}

// push joins the inputs in their written order, except that the next one is the first that an equality ties to those
// before. Sizes play no part, since the order is part of the state.
func (p *product) push(terms []*expr) node {
	terms = slices.Concat(p.terms, terms)
	for _, term := range terms {
		for _, input := range p.inputs {
			has := input.head().has
			if own := implied(term, has); own != nil && !has.cover(term) {
				terms = append(terms, own)
			}
		}
	}
	joined, rest := p.inputs[0], p.inputs[1:]
	for len(rest) > 0 {
		next := firstTied(joined, rest, terms)
		right := rest[next]
		h := header{at: right.head().at, scope: p.scope, label: p.label, has: joined.head().has.and(right.head().has)}
		rest = slices.Delete(rest, next, next+1)
		joined = &join{header: h, kind: "inner", left: joined, right: right, bridge: bridge(joined, right, rest, terms)}
	}
	return joined.push(terms)
}

// firstTied returns the index of the first candidate that an equality ties to left, or else 0.
func firstTied(left node, candidates []node, terms []*expr) int {
	equalities, _ := correlatedEqualities(terms, left.head().has)
	return max(0, slices.IndexFunc(candidates, func(n node) bool {
		return slices.ContainsFunc(equalities, func(q equality) bool { return n.head().has.cover(q.left) })
	}))
}

func (p *product) require(columns) { panic("sql: a product outlived push") }

func (p *product) emit(*emitter) *rows { panic("sql: a product outlived push") }
