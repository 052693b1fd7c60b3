package examples

import (
	"bytes"
	"cmp"
	"context"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode"

	"github.com/millrace/millrace/cli"
)

// walk calls visit with the slashed path from the repository's root, and the text, of each file that has one of the extensions.
func walk(t *testing.T, extensions string, visit func(name, text string)) {
	t.Helper()
	err := fs.WalkDir(repository, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && name != "." && name != ".ci" && (strings.HasPrefix(d.Name(), ".") || d.Name() == "node_modules" || name == "dist"):
			return fs.SkipDir
		case d.IsDir() || !slices.Contains(strings.Fields(extensions), path.Ext(name)) && path.Dir(name) != ".ci":
			return nil
		}
		text, err := fs.ReadFile(repository, name)
		visit(name, string(text))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// markdown returns the Markdown files by path. Parts lie beside the code that embeds them, and
// their links are relative to the page of the reference that they become part of.
func markdown(t *testing.T) (pages, parts map[string]string) {
	t.Helper()
	pages, parts = map[string]string{}, map[string]string{}
	walk(t, ".md", func(name, text string) {
		switch {
		case path.Ext(name) != ".md":
		case path.Dir(name) == "." || path.Base(name) == "README.md" || strings.HasPrefix(name, "docs/"):
			pages[name] = text
		default:
			parts[name] = text
		}
	})
	if len(pages) < 20 {
		t.Fatalf("only %d pages were found", len(pages))
	}
	return pages, parts
}

var (
	repository = os.DirFS("..")

	fenced = regexp.MustCompile("(?ms)^ *```(\\w*)\n(.*?)^ *```$")
	link   = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	code   = regexp.MustCompile("`([^`\n]+)`")
)

// links returns the targets of a page's links, except those with a scheme.
func links(page string) (targets []string) {
	prose := code.ReplaceAllString(fenced.ReplaceAllString(page, ""), "`code`")
	for _, m := range link.FindAllStringSubmatch(prose, -1) {
		if !strings.Contains(m[1], ":") {
			targets = append(targets, m[1])
		}
	}
	return targets
}

// checkTarget checks that a file exists, and that it has the heading if an anchor is given.
func checkTarget(t *testing.T, pages map[string]string, from, to, anchor string) {
	t.Helper()
	if _, err := fs.Stat(repository, to); err != nil {
		t.Errorf("%s: %s does not exist", from, to)
	} else if anchor != "" && !slices.Contains(anchors(pages[to]), anchor) {
		t.Errorf("%s: %s has no heading #%s", from, to, anchor)
	}
}

// TestDocsLinks follows every link. Starting at the contents, links within the manual reach all its files.
func TestDocsLinks(t *testing.T) {
	pages, _ := markdown(t)
	targets := map[string][]string{}
	for from, text := range pages {
		for _, target := range links(text) {
			relative, anchor, _ := strings.Cut(target, "#")
			to := path.Join(path.Dir(from), cmp.Or(relative, path.Base(from)))
			checkTarget(t, pages, from, to, anchor)
			targets[from] = append(targets[from], to)
		}
	}
	reached := []string{"docs/README.md"}
	for i := 0; i < len(reached); i++ {
		for _, to := range targets[reached[i]] {
			if strings.HasPrefix(to, "docs/") && !slices.Contains(reached, to) {
				reached = append(reached, to)
			}
		}
	}
	walk(t, ".md .png .svg .json .yml .service .env", func(name, _ string) {
		if strings.HasPrefix(name, "docs/") && !slices.Contains(reached, name) {
			t.Errorf("no links lead from docs/README.md to %s", name)
		}
	})
}

// TestDocsNamedInCode finds the pages that messages, comments, units and rules name.
func TestDocsNamedInCode(t *testing.T) {
	// A path can have an anchor after it, or a quoted heading and "in" before it.
	named := regexp.MustCompile(`(?:"([^"\\]+)\\?" in |^|[^\w./-]|\.\./|/blob/main/|/millrace/)(docs/[\w/@.-]*\w)(?:#([\w-]+))?`)
	pages, _ := markdown(t)
	n := 0
	walk(t, ".go .md .js .html .json .yml .yaml .service .env .sh .txt .golden", func(from, text string) {
		for line := range strings.Lines(text) {
			if !strings.Contains(line, "docs/") {
				continue
			}
			for _, m := range named.FindAllStringSubmatch(line, -1) {
				checkTarget(t, pages, from, m[2], cmp.Or(m[3], anchorOf(m[1])))
				n++
			}
		}
	})
	if n < 50 {
		t.Errorf("only %d paths were found", n)
	}
}

// TestDocsIncludeTheirParts makes sure that the other tests see the links and pipelines of each part.
func TestDocsIncludeTheirParts(t *testing.T) {
	pages, parts := markdown(t)
	var reference strings.Builder
	for name, text := range pages {
		if strings.HasPrefix(name, "docs/reference/") {
			reference.WriteString(text)
		}
	}
	for name, text := range parts {
		for _, piece := range append(links(text), fenced.FindAllString(text, -1)...) {
			if !strings.Contains(reference.String(), piece) {
				t.Errorf("%s: the reference lacks %s", name, piece)
			}
		}
	}
}

// anchors are the names that headings of a page get.
func anchors(page string) []string {
	var names []string
	for line := range strings.Lines(fenced.ReplaceAllString(page, "")) {
		if heading, ok := strings.CutPrefix(strings.TrimLeft(line, "#"), " "); ok && strings.HasPrefix(line, "#") {
			names = append(names, anchorOf(heading))
		}
	}
	return names
}

func anchorOf(heading string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == ' ':
			return '-'
		case unicode.IsLetter(r), unicode.IsDigit(r), r == '-', r == '_':
			return unicode.ToLower(r)
		}
		return -1
	}, strings.TrimSpace(heading))
}

// TestDocsCommands looks up every millrace command that a page shows, in
// blocks and in the text: that there is such a command, and that it has these flags.
func TestDocsCommands(t *testing.T) {
	n := 0
	pages, _ := markdown(t)
	for from, text := range pages {
		var shown []string
		for _, block := range fenced.FindAllStringSubmatch(text, -1) {
			if slices.Contains([]string{"", "sh", "bash", "console"}, block[1]) {
				shown = append(shown, strings.Split(strings.ReplaceAll(block[2], "\\\n", " "), "\n")...)
			}
		}
		for _, m := range code.FindAllStringSubmatch(fenced.ReplaceAllString(text, ""), -1) {
			if strings.HasPrefix(m[1], "millrace ") && m[1] != "millrace metadata log 1" { // that is a format's name
				shown = append(shown, m[1])
			}
		}
		for _, line := range shown {
			for _, words := range commands(line) {
				checkCommand(t, from, words)
				n++
			}
		}
	}
	if n < 100 {
		t.Errorf("only %d commands were found", n)
	}
}

// commands are the calls of millrace in a line of a shell, as their words.
func commands(line string) [][]string {
	var all [][]string
	var words []string
	var word strings.Builder
	var quote rune
	end := func() {
		if word.Len() > 0 {
			words = append(words, word.String())
			word.Reset()
		}
	}
	call := func() {
		end()
		for i, w := range words {
			program := w == "millrace" || w == "./millrace"
			source := w == "./cmd/millrace" && i > 0 && words[i-1] == "run"
			if source || program && (i == 0 || strings.Contains(words[i-1], "=") || words[i-1] == "$") {
				all = append(all, words[i+1:])
				break
			}
		}
		words = nil
	}
	for _, r := range line {
		switch {
		case quote != 0:
			if r == quote {
				quote = 0
			} else {
				word.WriteRune(r)
			}
		case r == '\'' || r == '"':
			quote = r
		case r == '#' && word.Len() == 0:
			call()
			return all
		case r == ' ' || r == '\t':
			end()
		case strings.ContainsRune("|;&()<>", r):
			call()
		default:
			word.WriteRune(r)
		}
	}
	call()
	return all
}

var help = map[string]string{} // of commands that were asked

// checkCommand looks for the command that words begin with, and for its flags.
func checkCommand(t *testing.T, from string, words []string) {
	t.Helper()
	var path []string
	for _, w := range words {
		if strings.HasPrefix(w, "-") || helpOf(append(path[:len(path):len(path)], w)) == "" {
			break
		}
		path = append(path, w)
	}
	text := helpOf(path)
	if len(path) == 0 && len(words) > 0 && !strings.HasPrefix(words[0], "-") && isName(words[0]) {
		t.Errorf("%s: there is no command millrace %s", from, strings.Join(words, " "))
		return
	}
	if len(path) > 0 && strings.Contains(text, "millrace "+strings.Join(path, " ")+" [command]") && len(words) > len(path) && isName(words[len(path)]) {
		t.Errorf("%s: there is no command millrace %s", from, strings.Join(words, " "))
		return
	}
	for _, w := range words {
		flag, _, _ := strings.Cut(w, "=")
		if !strings.HasPrefix(flag, "-") || flag == "-" || flag == "--" || len(flag) > 1 && flag[1] >= '0' && flag[1] <= '9' {
			continue
		}
		if short := !strings.HasPrefix(flag, "--"); short && len(flag) > 2 {
			flag = flag[:2] // -n1
		}
		if !regexp.MustCompile(`(?m)(^|[ ,])` + regexp.QuoteMeta(flag) + `\b`).MatchString(text) {
			t.Errorf("%s: millrace %s has no flag %s (in %q)", from, strings.Join(path, " "), flag, strings.Join(words, " "))
		}
	}
}

// isName reports whether a word could be meant as a command: no placeholder, no dots.
func isName(w string) bool { return regexp.MustCompile(`^[a-z-]+$`).MatchString(w) }

// helpOf is the help of a command, or nothing if there is no such command.
func helpOf(path []string) string {
	key := strings.Join(path, " ")
	text, ok := help[key]
	if !ok {
		var out, msg bytes.Buffer
		status := cli.Run(context.Background(), append(slices.Clone(path), "--help"), strings.NewReader(""), &out, &msg)
		if status == 0 && strings.Contains(out.String(), "millrace "+key) {
			text = out.String()
		}
		help[key] = text
	}
	return text
}
