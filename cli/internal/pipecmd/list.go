package pipecmd

import (
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/manual"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/text/style"
	"github.com/millrace/millrace/operators/spec"
)

var listKinds = []string{"sources", "operators", "sinks", "functions", "formats"}

// List returns the command list.
func List(t *term.Terminal) *cobra.Command {
	var output string
	c := &cobra.Command{
		Use:   "list [KIND] [NAME]",
		Short: "List operators, connectors, functions and formats, or show one",
		Long: `List what a pipeline can use, or one kind of it: sources, operators, sinks, functions or
formats. With a name, show its description, its fields and an example.`,
		Example: `  millrace list operators
  millrace list aggregate
  millrace list sinks topic
  millrace list parse_time`,
		ValidArgsFunction: completeList,
		RunE: func(c *cobra.Command, args []string) error {
			pages, names := pagesOfKind(args)
			if len(names) == 0 {
				return printIndex(c.OutOrStdout(), pages, output, t.OutWidth())
			}
			pages, err := pagesNamed(pages, names[0])
			switch {
			case err != nil:
				return err
			case len(names) > 1:
				return term.Usagef("list shows one name at a time; unexpected %q", names[1])
			case output == "json":
				return term.PrintJSON(c.OutOrStdout(), pages)
			}
			layout := pageLayout{width: term.HelpWidth(t.OutWidth())}
			for _, p := range pages {
				layout.page(p)
			}
			return style.Fprint(c.OutOrStdout(), layout.parts...)
		},
	}
	term.OutputFlag(c, &output)
	return c
}

// pagesOfKind returns the pages of the kind that args begin with, or else all, and the other args.
func pagesOfKind(args []string) (pages []manual.Page, rest []string) {
	pages, rest = manual.Pages(), args
	if len(args) > 0 && slices.Contains(listKinds, args[0]) {
		pages, rest = slices.DeleteFunc(pages, func(p manual.Page) bool { return p.Kind+"s" != args[0] }), args[1:]
	}
	return pages, rest
}

func pagesNamed(pages []manual.Page, name string) (found []manual.Page, err error) {
	if p, ok := manual.Aggregate(name); ok {
		found = append(found, p)
	}
	known := slices.Clone(listKinds)
	for _, p := range pages {
		known = append(known, p.Name)
		if p.Name == name {
			found = append(found, p)
		}
	}
	if len(found) > 0 {
		return found, nil
	}
	hint := ""
	if near := spec.Nearest(name, known); near != "" {
		hint = "; did you mean " + near + "?"
	}
	return nil, term.Usagef("list takes one of %s, or a name from that list, not %q%s", strings.Join(listKinds, ", "), name, hint)
}

func completeList(_ *cobra.Command, args []string, prefix string) (names []string, _ cobra.ShellCompDirective) {
	if len(args) == 0 {
		names = slices.Clone(listKinds)
	}
	if pages, rest := pagesOfKind(args); len(rest) == 0 {
		for _, p := range pages {
			names = append(names, p.Name)
		}
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, prefix) })
	slices.Sort(names)
	return slices.Compact(names), cobra.ShellCompDirectiveNoFileComp
}

func printIndex(out io.Writer, pages []manual.Page, output string, width int) error {
	var entries []manual.Entry
	rows := [][]string{{"KIND", "NAME", "WHAT IT DOES"}}
	for _, p := range pages {
		entries = append(entries, p.Entry)
		rows = append(rows, []string{p.Kind, p.Name, manual.Plain(p.Summary)})
	}
	if output == "json" {
		return term.PrintJSON(out, entries)
	}
	return term.PrintTable(out, term.WrapLastColumn(rows, width))
}

// pageLayout lays out pages for style.Fprint. Fields and example come last, where they stay on screen.
type pageLayout struct {
	width int
	parts []any
}

func (l *pageLayout) page(p manual.Page) {
	if len(l.parts) > 0 {
		l.add("\n")
	}
	l.add(style.Bold(p.Name), style.Faint(" ("+p.Kind+")"), "\n")
	l.text("  ", strings.TrimSpace(p.Summary+"\n\n"+p.Doc))
	l.code("Usage", strings.Join(p.Signatures, "\n"))
	l.code("Formats", strings.Join(p.Formats, ", "))
	l.fields("Fields", p.Fields)
	l.fields("Metadata for record", p.Record)
	l.code("Example", p.Example)
}

func (l *pageLayout) add(parts ...any) { l.parts = append(l.parts, parts...) }

func (l *pageLayout) text(indent, markdown string) {
	for _, block := range manual.Blocks(markdown) {
		if block == "" || block[0] == ' ' {
			l.add(strings.TrimRight(indent+block, " "), "\n")
			continue
		}
		hanging := indent
		if strings.HasPrefix(block, "- ") {
			hanging += "  "
		}
		l.add(indent, strings.Join(term.WrapText(manual.Plain(block), l.width-len(hanging)), "\n"+hanging), "\n")
	}
}

func (l *pageLayout) code(title, text string) {
	if text != "" {
		l.add("\n", style.Bold(title+":"), "\n  ", strings.ReplaceAll(text, "\n", "\n  "), "\n")
	}
}

func (l *pageLayout) fields(title string, fields []manual.Field) {
	if len(fields) > 0 {
		l.add("\n", style.Bold(title+":"), "\n")
	}
	for _, f := range fields {
		about := f.Type
		if f.Required {
			about += " (required)"
		} else if f.Default != "" {
			about += " (default: " + f.Default + ")"
		}
		l.add("  ", style.Bold(f.Name), "  ", style.Faint(about), "\n")
		l.text("      ", f.Doc)
	}
}
