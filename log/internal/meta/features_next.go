//go:build nextlevel

package meta

// The build tag nextlevel stands in for the next release in tests of rolling upgrades: it adds
// a level that changes nothing.
func init() {
	next := levels[len(levels)-1]
	next.Number++
	levels = append(levels, next)
}
