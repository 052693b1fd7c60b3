package pgclients

import (
	"errors"
	"flag"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
)

var printChecks = flag.Bool("pgclients.print", false, "log what each script prints on Millrace")

// expected has what each script has printed on PostgreSQL, so that only the first test needs that server.
var expected = map[script]string{}

// compareClients runs every script on Millrace, which has the shop, and on PostgreSQL.
func compareClients(t *testing.T, millrace server) {
	all := scriptsByClient(t)
	var postgres server
	if len(expected) < len(slices.Concat(slices.Collect(maps.Values(all))...)) {
		postgres = startPostgres(t)
	}
	for _, client := range slices.Sorted(maps.Keys(all)) {
		t.Run(client, func(t *testing.T) {
			for _, s := range all[client] {
				t.Run(s.name, func(t *testing.T) {
					if expected[s] == "" {
						expected[s] = s.run(t, postgres)
					}
					s.compare(t, s.run(t, millrace), expected[s])
				})
			}
		})
	}
}

func startPostgres(t *testing.T) server {
	db := rig.StartPostgres(t, 15)
	db.Must(readFile(t, "testdata/shop.sql"))
	return server("127.0.0.1:" + db.Port)
}

// compare also fails for an accepted difference that is gone.
func (s script) compare(t *testing.T, onMillrace, onPostgres string) {
	if *printChecks {
		t.Log("\n" + onMillrace)
	}
	names, want := parseChecks(t, onPostgres)
	gotNames, got := parseChecks(t, onMillrace)
	if len(names) == 0 || !slices.Equal(gotNames, names) {
		t.Fatalf("the checks are %q, and on PostgreSQL %q", gotNames, names)
	}
	accepted := s.differences(t)
	for _, name := range names {
		exception, listed := accepted[name]
		delete(accepted, name)
		switch {
		case listed && got[name] == want[name]:
			t.Errorf("%q no longer differs; remove it from %s.differences", name, s)
		case listed && got[name] != exception:
			t.Errorf("== %s\n%s\n-- accepted:\n%s\n-- PostgreSQL:\n%s", name, got[name], exception, want[name])
		case !listed && got[name] != want[name]:
			t.Errorf("== %s\n%s\n-- PostgreSQL:\n%s", name, got[name], want[name])
		}
	}
	for name := range accepted {
		t.Errorf("%s.differences has %q, which is no check", s, name)
	}
}

// differences returns the checks that differ on purpose, as Millrace prints them.
func (s script) differences(t *testing.T) map[string]string {
	text, err := os.ReadFile("scripts/" + s.String() + ".differences")
	if !errors.Is(err, fs.ErrNotExist) {
		must(t, err)
	}
	lines := slices.DeleteFunc(strings.Split(string(text), "\n"), func(line string) bool { return strings.HasPrefix(line, "#") })
	_, checks := parseChecks(t, strings.Join(lines, "\n"))
	return checks
}

// parseChecks returns the names of the checks in their order, and the text of each without empty lines and trailing spaces.
func parseChecks(t *testing.T, output string) (names []string, texts map[string]string) {
	texts = map[string]string{}
	for line := range strings.Lines(output) {
		line = strings.TrimRight(line, " \n")
		name, begins := strings.CutPrefix(line, "== ")
		switch {
		case line == "":
		case begins && slices.Contains(names, name):
			t.Fatalf("two checks have the name %q", name)
		case begins:
			names = append(names, name)
			texts[name] = ""
		case len(names) == 0:
			t.Fatalf("%q precedes the first check", line)
		default:
			last := names[len(names)-1]
			texts[last] = strings.TrimPrefix(texts[last]+"\n"+withoutPlace(line), "\n")
		}
	}
	return names, texts
}

// withoutPlace removes the "psql:FILE:LINE: " of a message, which every edit of the script would change.
func withoutPlace(line string) string {
	if _, message, found := strings.Cut(line, ": "); found && strings.HasPrefix(line, "psql:") {
		return message
	}
	return line
}
