// Package builtin implements the operators that ship with Millrace. Importing it registers them:
//
//	import _ "github.com/millrace/millrace/operators/builtin"
//
// They use only engine interfaces that custom operators can use too; internal/aggregate shows
// batched state access.
package builtin

import (
	_ "github.com/millrace/millrace/operators/builtin/internal/aggregate"
	_ "github.com/millrace/millrace/operators/builtin/internal/dedup"
	_ "github.com/millrace/millrace/operators/builtin/internal/join"
	_ "github.com/millrace/millrace/operators/builtin/internal/match"
	_ "github.com/millrace/millrace/operators/builtin/internal/project"
	_ "github.com/millrace/millrace/operators/builtin/internal/table"
	_ "github.com/millrace/millrace/operators/builtin/internal/top"
)
