package dsl_test

import (
	"flag"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
)

// A page is a file of docs/reference, and a part of what dsl.Docs returns.
type page struct{ name, text string }

// TestDocsAreCurrent compares the reference of pipelines with the declarations of keys and verbs.
func TestDocsAreCurrent(t *testing.T) {
	const notice = "\n\n<!-- Generated: go test ./dsl -run TestDocsAreCurrent -update -->\n"
	pages := shareKeys(t, splitDocs(string(dsl.Docs(catalog))))
	for i, p := range pages {
		if p.name == "operators.md" {
			pages[i].text = arrangeOperators(p.text)
		}
	}
	for _, p := range pages {
		path, want := "../docs/reference/"+p.name, strings.Replace(p.linkedTo(pages), "\n", notice, 1)
		if flag.Lookup("update").Value.String() == "true" {
			if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if have, err := os.ReadFile(path); string(have) != want {
			t.Errorf("%s is not current (%v); run go test ./dsl -run TestDocsAreCurrent -update", path, err)
		}
	}
}

// splitDocs makes a page of each kind of verb, the formats and the rules.
func splitDocs(text string) []page {
	text, rules, _ := strings.Cut(regexp.MustCompile(`\n{3,}`).ReplaceAllString(text, "\n\n"), "\n## Messages\n")
	pages := []page{{"rules.md", "# Rules of lint\n\n`millrace lint` checks a pipeline without running it. Each finding ends with its rule in brackets, which you can look up here:\n\n```text\nshop.yaml:5:17: unknown source or operator \"order\"; did you mean orders? [unknown-name]\n```\n\n## Messages\n" + rules}}
	for _, title := range []string{"Formats", "Sinks", "Operators", "Sources"} {
		var section string
		text, section, _ = strings.Cut(text, "\n## "+title+"\n")
		pages = append(pages, page{strings.ToLower(title) + ".md", "# " + title + "\n" + strings.ReplaceAll(section, "\n### ", "\n## ")})
	}
	pages = append(pages, page{"pipelines.md", text})
	slices.Reverse(pages)
	return pages
}

// arrangeOperators adds an introduction, and moves each operator's example up to its summary.
// The keys of an operator that has headings get a heading too.
func arrangeOperators(text string) string {
	sections := strings.Split(text, "\n## ")
	sections[0] += "\nAn operator transforms the rows that its `from` names. Beside its own keys, it takes the [keys of every component](#keys-of-every-component).\n" +
		"[Operators in detail](../internals/operators.md) has the rules for rare cases, and the costs.\n"
	for i, section := range sections[1:] {
		name, rest, _ := strings.Cut(section, "\n\n")
		summary, rest, _ := strings.Cut(rest, "\n\n")
		last := strings.LastIndex(rest, "\n```yaml\n")
		body, example := strings.ReplaceAll(rest[:last], "\n#### ", "\n### "), rest[last:]
		if strings.Contains(body, "\n### ") {
			body = strings.Replace(body, keysHeader, "### Keys of "+name+"\n\n"+keysHeader, 1)
		}
		sections[i+1] = name + "\n\n" + summary + "\n" + example + "\n" + body
	}
	return strings.Join(sections, "\n## ")
}

// linkedTo returns the text, in which a link to a heading that it lacks names the first page that has it.
func (p page) linkedTo(pages []page) string {
	return regexp.MustCompile(`\]\(#[^)]+`).ReplaceAllStringFunc(p.text, func(link string) string {
		anchor := link[len("]("):]
		heading := strings.Replace(strings.ReplaceAll(anchor, "-", " "), "#", "# ", 1) + "\n"
		has := func(p page) bool { return strings.Contains(strings.ToLower(p.text), heading) }
		if i := slices.IndexFunc(pages, has); i >= 0 && !has(p) {
			return "](" + pages[i].name + anchor
		}
		return link
	})
}
