// Package typed turns Go functions over plain types into operators and aggregate functions.
//
// Programs use it through the module's root package, millrace, which documents and registers each kind.
package typed
