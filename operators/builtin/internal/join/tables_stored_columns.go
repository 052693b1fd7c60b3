package join

import (
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
)

// narrowing decides which columns a join of two tables stores.
type narrowing struct {
	schemas []*columnar.Schema
	reads   [2][]string
}

// planNarrowing lists the columns that the join itself reads: the columns of `on` and `where`, and the given keys.
func planNarrowing(in operators.PlanInput, on [2]verb.Key, where *condition, keys [2][]string) narrowing {
	n := narrowing{schemas: in.Inputs}
	for input, schema := range in.Inputs {
		n.reads[input] = slices.Concat(on[input].Names, keys[input])
		for _, c := range where.columns(input) {
			n.reads[input] = append(n.reads[input], schema.Columns[c].Name)
		}
		if len(n.reads[input]) == 0 { // store at least one column: an empty encoded row would be taken for a missing row
			n.reads[input] = []string{schema.Columns[0].Name}
		}
	}
	return n
}

// Reads implements operator.Narrower.
func (n narrowing) Reads(input int) []string { return n.reads[input] }

// storedColumns returns the columns in the stored rows of an input, ascending. A stream stores all columns, because its
// rows' IDs depend on them.
func (n narrowing) storedColumns(ctx *operators.Context, input int, stream bool) []int {
	schema, wanted := n.schemas[input], ctx.WantedOf(input)
	return slices.DeleteFunc(verb.AllColumns(schema), func(c int) bool {
		name := schema.Columns[c].Name
		return !stream && wanted != nil && !slices.Contains(wanted, name) && !slices.Contains(n.reads[input], name)
	})
}

// chooseColumns decides which columns of each input are stored, and finds the output buffer into which each is decoded.
func (j *tablesJoin) chooseColumns(ctx *operators.Context) {
	for i := range j.inputs {
		j.columns[i] = j.storedColumns(ctx, i, j.streams[i])
		j.into[i] = make([]*columnar.Buffer, len(j.columns[i]))
		for c, from := range j.pairs.from {
			switch at := slices.Index(j.columns[i], from[i]); {
			case from[i] < 0:
			case at < 0:
				j.out.Omit(c)
			case from[1-i] < 0:
				j.into[i][at] = j.out.Cols[c]
				j.own[i] = append(j.own[i], j.out.Cols[c])
			default:
				j.into[i][at] = j.out.Cols[c]
			}
		}
	}
	if j.where != nil {
		j.unchecked = &rowChanges{pairs: newEncodedPairs(j.where, j.inputs, j.columns)}
	}
	single := 1 - j.many
	j.paired = slices.Clone(j.into[single])
	for _, c := range j.on[single] {
		scratch := columnar.NewBuffer(j.inputs[single].Columns[c].Type, 0)
		j.paired[slices.Index(j.columns[single], c)] = scratch
		j.scratch = append(j.scratch, scratch)
	}
}

// chooseColumns decides which columns of the left table are stored, and finds the output buffer into which each is
// decoded.
func (j *existenceJoin) chooseColumns(ctx *operators.Context) {
	j.columns = j.storedColumns(ctx, 0, j.ids != nil)
	for c, buffer := range j.out.Cols {
		if slices.Contains(j.columns, c) {
			j.into = append(j.into, buffer)
		} else {
			j.out.Omit(c)
		}
	}
	if j.condition != nil {
		j.where = newEncodedPairs(j.condition, j.schemas, [2][]int{j.columns, j.condition.columns(1)})
	}
}
