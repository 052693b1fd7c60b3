// Package apitest holds the tests of the root package, which use it as a program does. The examples stay in the root.
package apitest
