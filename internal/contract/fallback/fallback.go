// Package fallback decides between two verbs or formats of the same name, for all registries.
//
// A release must not break a program by adding a built-in under a name that the program already
// registers. So such built-ins are fallbacks, and give way in whichever order the packages start.
package fallback

// Add stores a spec under its name, unless it is a fallback and a program's own spec is there. It
// reports false if the name is taken by a spec of the same rank.
func Add[T any](to map[string]*T, name string, spec *T, isFallback func(*T) bool) bool {
	old, taken := to[name]
	if taken && isFallback(old) == isFallback(spec) {
		return false
	}
	if !taken || isFallback(old) {
		to[name] = spec
	}
	return true
}
