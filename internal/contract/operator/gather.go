package operator

import "github.com/millrace/millrace/operators"

// Gather repartitions a table by its key, and consolidates each key's changes. After a join of two tables, a key's old and
// new row can come from different tasks in any order, so a sink could delete what it has just written. The planner therefore
// inserts this operator before such a sink. It is in no registry, so a file cannot name it.
//
// The package that implements it sets the variable when it starts.
var Gather *operators.Spec
