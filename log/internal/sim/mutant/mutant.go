// Package mutant tests simulations. One that passes proves little unless it fails when a rule is missing.
package mutant

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// A Mutation replaces a piece of a file. In the replacement, @ stands for the original and BROKEN
// for whether the rule is left out in this run. Neighbours with the same rule apply together.
type Mutation = struct{ Rule, File, Original, Replacement string }

// Suite is a test with the mutations that it must notice.
type Suite struct {
	test      string
	mutations []Mutation
	finding   string // a pattern for the output of a failure
}

// For returns the Suite of a test, whose failures begin with "seed N: ".
func For(test string, mutations []Mutation) Suite { return Suite{test, mutations, `seed \d+: .*`} }

// Examples returns the Suite of tests that have no seed.
func Examples(tests string, mutations []Mutation) Suite {
	return Suite{tests, mutations, `--- FAIL: .*`}
}

// Find builds the calling package's tests once with all mutations, whose files are under root, and
// runs them with one rule broken at a time.
func Find(t *testing.T, root string, suites ...Suite) {
	overlay := writeOverlay(t, root, suites) // always, to find the mutations that no longer fit the code
	testseed.Compiler(t)
	program := filepath.Join(t.TempDir(), "mutants.test")
	if out, err := exec.Command("go", "test", "-c", "-vet=off", "-overlay", overlay, "-o", program).CombinedOutput(); err != nil {
		t.Fatalf("build the mutants: %v\n%s", err, out)
	}
	for _, suite := range suites {
		runMutants(t, program, suite)
	}
}

func runMutants(t *testing.T, program string, suite Suite) {
	all := suite.mutations
	for i, m := range all {
		if i > 0 && all[i-1].Rule == m.Rule {
			continue
		}
		t.Run(m.Rule, func(t *testing.T) {
			t.Parallel()
			run := exec.Command(program, "-test.run", suite.test)
			run.Env = append(os.Environ(), "BROKEN_RULE="+m.Rule)
			out, _ := run.CombinedOutput()
			finding := regexp.MustCompile(suite.finding).Find(out)
			if finding == nil {
				t.Fatalf("no check fails without this rule:\n%s", out)
			}
			t.Logf("%s", finding)
		})
	}
}

// writeOverlay writes the mutated files, and returns the argument for go's -overlay.
func writeOverlay(t *testing.T, root string, suites []Suite) string {
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	root, err := filepath.Abs(root)
	must(err)
	sources := map[string]string{}
	var all []Mutation
	for _, suite := range suites {
		all = append(all, suite.mutations...)
	}
	for _, m := range all {
		path := filepath.Join(root, m.File)
		if sources[path] == "" {
			text, err := os.ReadFile(path)
			must(err)
			sources[path] = string(text)
		}
		if n := strings.Count(sources[path], m.Original); n != 1 {
			t.Fatalf("%s has %q %d times: adapt the mutation %q to the new code", m.File, m.Original, n, m.Rule)
		}
		mutated := strings.NewReplacer("@", m.Original, "BROKEN", fmt.Sprintf("(brokenRule == %q)", m.Rule)).Replace(m.Replacement)
		sources[path] = strings.Replace(sources[path], m.Original, mutated, 1)
		pkg := filepath.Dir(path)
		sources[filepath.Join(pkg, "broken.go")] = "package " + filepath.Base(pkg) + `; import "os"; var brokenRule = os.Getenv("BROKEN_RULE")`
	}
	dir, replace := t.TempDir(), map[string]string{}
	for path, text := range sources {
		replace[path] = filepath.Join(dir, fmt.Sprint(len(replace), ".go"))
		must(os.WriteFile(replace[path], []byte(text), 0o600))
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	must(err)
	must(os.WriteFile(filepath.Join(dir, "overlay.json"), overlay, 0o600))
	return filepath.Join(dir, "overlay.json")
}
