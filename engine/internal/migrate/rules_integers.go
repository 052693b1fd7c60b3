package migrate

import (
	"context"
	"fmt"
	"slices"

	"github.com/expr-lang/expr/ast"
	"github.com/expr-lang/expr/parser"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators/columnar"
)

// In SQL, v0.1.0 took an int64 for an integer, so sum(n) / 2 was an int64 without its fraction. The state fits either
// way, so the planner would give the query's sinks a float64 unasked. v0.2.0 and v0.3.0 went on with the former types,
// and listed such queries in the record. A record without that list has only queries of v0.1.0.

// checkIntegerQueries refuses a query whose quotients would gain a fraction, until the user has chosen.
func checkIntegerQueries(_ context.Context, p *Pipeline) error {
	var old struct {
		Fingerprints struct {
			Queries []string `json:"integer_queries"`
		}
	}
	if err := p.Old(committed.EpochKey, &old); err != nil {
		return err
	}
	listed := old.Fingerprints.Queries
	for _, query := range p.Plan.Graph.Nodes {
		isListed := slices.Contains(listed, query.Name) || slices.Contains(listed, query.Was)
		if query.PartOf != query.Name || listed != nil && !isListed {
			continue
		}
		const rule = "query %s has taken an int64 for an integer, and now takes it for a bigint, whose sum is numeric; "
		if dividesSums(p, query) {
			p.Refuse(query.Name, fmt.Sprintf(rule+"so a quotient such as sum(n) / 2 would become a float64 with a fraction; "+
				"to keep its state and its types, declare the summed columns int32, or write div(a, b) for a / b; "+
				"to keep its state and get the fraction, run once with --rebuild-state %[1]s", query.Name))
		} else if followsSum(p, query) {
			p.Warn(fmt.Sprintf(rule+"unless the summed columns are declared int32, a function of a sum, such as round, can have another type", query.Name))
		}
	}
	return nil
}

// dividesSums reports whether a query divides two integers without dropping the fraction, behind a sum of integers.
// The code does not show whether the query has asked for the fraction with a cast to numeric.
func dividesSums(p *Pipeline, query *dsl.Node) bool {
	return slices.ContainsFunc(upstreamOf(p, query), func(part *dsl.Node) bool {
		return part.PartOf == query.Name && part.Op != nil && dividesIntegers(part) && followsSum(p, part)
	})
}

// followsSum reports whether a node reads a query's sum of integers that the last epoch had.
func followsSum(p *Pipeline, node *dsl.Node) bool {
	return slices.ContainsFunc(upstreamOf(p, node), func(n *dsl.Node) bool {
		return n.PartOf != "" && n.Op != nil && p.Had(n) && slices.ContainsFunc(n.Op.StateLayout.Calls, sumsIntegers)
	})
}

func sumsIntegers(c statelayout.Call) bool {
	return (c.Function == "sum" || c.Function == "collect_distinct") && c.Args[0].Type == "int64"
}

// dividesIntegers reports whether an expression of n has a / whose operands are int64, or cannot be typed by themselves.
func dividesIntegers(n *dsl.Node) bool {
	mayBeInteger := func(operand ast.Node) bool {
		program, err := expr.Compile(operand.String(), n.Inputs[0][0].Schema(), expr.Options{})
		return err != nil || program.Type().Kind == columnar.Int64
	}
	for _, note := range n.Op.Notes {
		tree, err := parser.Parse(note.Text)
		if err == nil && ast.Find(tree.Node, func(node ast.Node) bool {
			quotient, ok := node.(*ast.BinaryNode)
			return ok && quotient.Operator == "/" && mayBeInteger(quotient.Left) && mayBeInteger(quotient.Right)
		}) != nil {
			return true
		}
	}
	return false
}
