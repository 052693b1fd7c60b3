// Package builtin implements the operators that ship with Millrace. Importing it registers them:
//
//	import _ "github.com/millrace/millrace/operators/builtin"
//
// They use only engine interfaces that custom operators can use too; aggregate shows
// batched state access.
package builtin
