package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
)

var (
	helpHeading = regexp.MustCompile(`^([A-Z][\w ]*):$`)
	helpFlag    = regexp.MustCompile(`^ {2,6}((?:-\w, )?--[\w-]+)( \S+)?\s*(.*)$`)

	// roff would typeset these characters, and examples could not be pasted into a shell.
	roffEscapes = strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", `\(ga`, "^", `\(ha`, "~", `\(ti`)
)

// A topic is a command that gets a man page.
type topic struct {
	words   []string // after "millrace"
	summary string
}

func (t topic) name() string { return strings.Join(append([]string{"millrace"}, t.words...), "-") }

// manPages returns the pages of a command and all its subcommands. Like help2man, it converts
// the output of --help, so the binary needs no generator and package cli need not export its commands.
func manPages(millrace func(args ...string) (string, error), s stamp, t topic) ([]file, error) {
	text, err := millrace(slices.Concat(t.words, []string{"--help"})...)
	if err != nil {
		return nil, err
	}
	h := parseHelp(t, text)
	if len(h.usage) == 0 {
		return nil, fmt.Errorf("the help of %s has no usage section: adapt parseHelp to its layout", t.name())
	}
	pages := []file{regular(t.name()+".1", h.page(s))}
	for _, command := range h.commands {
		more, err := manPages(millrace, s, command)
		if err != nil {
			return nil, err
		}
		pages = append(pages, more...)
	}
	return pages, nil
}

// help holds the lines of a command's help by section.
type help struct {
	topic
	about, usage, aliases, examples, flags []string
	commands                               []topic
}

func parseHelp(t topic, text string) help {
	about, rest, _ := strings.Cut(text, "\n\nUsage:\n")
	h := help{topic: t, about: strings.Split(about, "\n")}
	section := "Usage"
	for line := range strings.SplitSeq(rest, "\n") {
		switch heading := helpHeading.FindStringSubmatch(line); {
		case heading != nil:
			section = heading[1]
		case !strings.HasPrefix(line, " "): // a blank line, or the closing hint
		case section == "Usage":
			h.usage = append(h.usage, line)
		case section == "Aliases":
			h.aliases = append(h.aliases, line)
		case section == "Examples":
			h.examples = append(h.examples, line)
		case len(h.flags) > 0 || helpFlag.MatchString(line): // flags come last, under any headings
			h.flags = append(h.flags, line)
		default: // a group of commands
			if word, summary, _ := strings.Cut(strings.TrimSpace(line), " "); word != "help" {
				h.commands = append(h.commands, topic{slices.Concat(t.words, []string{word}), strings.TrimSpace(summary)})
			}
		}
	}
	return h
}

// page returns the help in the format of man(7).
func (h help) page(s stamp) []byte {
	page := fmt.Appendf(nil, ".TH %s 1 %s \"Millrace %s\" \"Millrace Manual\"\n.nh\n.ad l\n",
		roff(strings.ToUpper(h.name())), s.date.Format(time.DateOnly), roff(s.number()))
	section := func(title, body string) {
		if body != "" {
			page = fmt.Appendf(page, ".SH %s\n%s", title, body)
		}
	}
	section("NAME", roff(h.name()+" - "+h.summary)+"\n")
	section("SYNOPSIS", verbatim(h.usage))
	section("DESCRIPTION", prose(h.about))
	section("ALIASES", verbatim(h.aliases))
	section("COMMANDS", commandList(h.commands))
	section("OPTIONS", flagList(h.flags))
	section("EXAMPLES", verbatim(h.examples))
	if n := len(h.words); n > 0 {
		section("SEE ALSO", reference(topic{words: h.words[:n-1]}))
	}
	return page
}

// prose fills paragraphs, and keeps the layout of indented lines.
func prose(lines []string) string {
	var b strings.Builder
	for _, line := range lines {
		switch {
		case line == "":
			b.WriteString(".PP\n")
		case line[0] == ' ' || line[0] == '\t':
			b.WriteString(".nf\n" + roff(line) + "\n.fi\n")
		default:
			b.WriteString(roff(line) + "\n")
		}
	}
	return strings.ReplaceAll(b.String(), "\n.fi\n.nf\n", "\n")
}

func verbatim(lines []string) string {
	if len(lines) == 0 {
		return ""
	}
	var b strings.Builder
	for _, line := range lines {
		b.WriteString(roff(strings.TrimPrefix(line, "  ")) + "\n")
	}
	return ".nf\n" + b.String() + ".fi\n"
}

func commandList(commands []topic) string {
	var b strings.Builder
	for _, c := range commands {
		b.WriteString(".TP\n" + reference(c) + roff(c.summary) + "\n")
	}
	return b.String()
}

func flagList(lines []string) string {
	var b strings.Builder
	for _, line := range lines {
		if m := helpFlag.FindStringSubmatch(line); m != nil {
			fmt.Fprintf(&b, ".TP\n\\fB%s\\fI%s\\fR\n", roff(m[1]), roff(m[2]))
			line = m[3]
		}
		if line = strings.TrimSpace(line); line != "" {
			b.WriteString(roff(line) + "\n")
		}
	}
	return b.String()
}

func reference(t topic) string { return ".BR " + roff(t.name()) + " (1)\n" }

// roff escapes one line of text.
func roff(text string) string {
	var b strings.Builder
	if strings.HasPrefix(text, ".") {
		b.WriteString(`\&`)
	}
	for _, r := range roffEscapes.Replace(text) {
		if r > unicode.MaxASCII {
			fmt.Fprintf(&b, `\[u%04X]`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}
