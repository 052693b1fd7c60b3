package nodecmd

import (
	"strings"
	"testing"
)

// Every flag that means a setting is there, and every setting that has one.
func TestSettingsWithFlagsOfTheirOwn(t *testing.T) {
	server := Server(nil, Build{})
	for key, flag := range ownFlags {
		if server.Flags().Lookup(flag) == nil {
			t.Errorf("%s: there is no --%s", key, flag)
		}
	}
	for key, how := range flagOnlySettings {
		name, _, _ := strings.Cut(strings.TrimPrefix(how, "--"), " ")
		if server.Flags().Lookup(name) == nil {
			t.Errorf("%s: there is no --%s", key, name)
		}
	}
}
