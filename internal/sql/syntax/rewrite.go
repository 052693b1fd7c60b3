package syntax

import "slices"

// A Rewriter changes the nodes of a tree in place. It meets a shared node once for each use, so a second change must do nothing.
type Rewriter interface {
	Query(*Query) // is called before the query's parts are visited
	Table(*Table) // likewise
	Expr(*Expr)   // is called after the operands
}

// Rewrite applies r to the statement, and removes the Inputs that it no longer has. It fails with an *Error if the tree grows too large.
func (s *Statement) Rewrite(r Rewriter) error {
	after := &measure{sources: map[*Source]bool{}}
	err := catch(func() {
		(&measure{rewriter: r}).query(s.Query, 1)
		after.query(s.Query, 1)
	})
	if err != nil {
		return err
	}
	s.Inputs = slices.DeleteFunc(s.Inputs, func(source *Source) bool { return !after.sources[source] })
	return nil
}
