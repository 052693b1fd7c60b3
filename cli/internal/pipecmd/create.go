package pipecmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/millrace/millrace/cli/internal/nodecmd"
	"github.com/millrace/millrace/cli/internal/profile"
	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/scaffold"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/query/infer"
	"github.com/millrace/millrace/internal/text/glob"
	"github.com/millrace/millrace/internal/text/shell"
	"github.com/millrace/millrace/internal/text/style"
)

// schemaFile is the JSON Schema that create writes beside a pipeline.
const schemaFile = "millrace.schema.json"

// creator is one run of create.
type creator struct {
	term               *term.Terminal
	remote             *remote.Cluster
	out                string
	tables             []string
	module, clone      string
	demo, topic, force bool
	database           bool     // the source reads many tables
	variables          []string // that the pipeline needs and the environment lacks
	cluster            []string // the flags with which run reaches its log
}

// Create returns the command create.
func Create(t *term.Terminal) *cobra.Command {
	cr := creator{term: t, remote: remote.New(t)}
	c := &cobra.Command{
		Use:   "create FILE|TOPIC|URL",
		Short: "Write a first pipeline for a file, a topic, a table or a bucket",
		Long: `Guess the format, schema and event time of a file, a pattern of files or a topic, and write a
commented pipeline that summarizes it. Beside it goes ` + schemaFile + `, from which editors
complete and check the keys.

It recognizes JSON and events in a JSON envelope, Debezium changes, CSV and its dialects,
access logs, W3C logs, syslog, logfmt and other logs with a time in their lines.
The guess comes from the first 100 000 lines or records,
or 8 MiB. For a file it is then checked, and corrected, on up to 2 million rows. What the
data leaves open, such as whether the day or the month comes first, is printed for you to check.

Parquet and Avro files, topics with the schemas of a registry (or empty ones with a subject),
tables of PostgreSQL, MySQL and MariaDB, and Parquet on S3 declare their own columns. For a
database's URL without --table, the pipeline copies all tables to another database.

With --go it writes a Go module instead: Millrace with an operator of your own, a pipeline and a
test. The module builds against a clone of Millrace, which is looked for above the new folder,
the working directory and this program, and where this program was built.`,
		Example: `  millrace create orders.csv
  millrace create 'logs/*.log.gz' --out web.yaml
  millrace create clicks --brokers kafka:9092
  millrace create "$PG_URL"
  millrace create "$PG_URL" --table public.orders,customers
  millrace create mysql://root@localhost/shop --table orders
  millrace create 's3://lake/clicks/**.parquet'
  millrace create --demo
  millrace create --go my-operators`,
		Args: cr.checkArgs,
		RunE: cr.run,
	}
	c.ValidArgsFunction = func(c *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		if cr.wantsTopic(c) {
			return cr.remote.CompleteOne(remote.TopicNames)(c, args, prefix)
		}
		return nil, cobra.ShellCompDirectiveDefault
	}
	remote.RequiresACL(c, "read", "topic")
	cr.remote.AddFlags(c)
	cr.remote.AddRegistryFlags(c)
	c.Flags().StringVar(&cr.out, "out", "", "file to write, or - for standard output (default: named after the sample)")
	c.Flags().StringArrayVar(&cr.tables, "table", nil, "the tables to read, if the URL is a database's; repeat the flag, or use commas (default: copy all)")
	c.Flags().BoolVar(&cr.force, "force", false, "replace files that exist")
	c.Flags().BoolVar(&cr.topic, "topic", false, "read a topic even if the name looks like a file's; --brokers and --profile imply it")
	c.Flags().BoolVar(&cr.demo, "demo", false, "write an endless pipeline of generated rows, to try the console")
	c.Flags().StringVar(&cr.module, "go", "", "write a Go module with an operator and its test into this folder")
	c.Flags().StringVar(&cr.clone, "clone", "", "with --go: the clone of Millrace to build against (default: the nearest)")
	return c
}

func (cr *creator) checkArgs(c *cobra.Command, args []string) error {
	switch module := c.Flags().Changed("go"); {
	case module && (cr.module == "" || len(args) > 0 || cr.demo || cr.topic || cr.out != "" || cr.tables != nil):
		return term.Usagef("--go takes a folder, and no sample, --demo, --out, --table or --topic")
	case module:
		return nil
	case cr.clone != "":
		return term.Usagef("--clone needs --go")
	case cr.out != "" && (isFolder(cr.out) || os.IsPathSeparator(cr.out[len(cr.out)-1])):
		return term.Usagef("--out %s is a folder; name a file, such as %s", cr.out, filepath.Join(cr.out, "pipeline.yaml"))
	case cr.tables != nil && (len(args) == 0 || !urlScheme.MatchString(args[0])):
		return term.Usagef("--table needs the URL of a database, such as postgres://user@host/shop or mysql://user@host/shop")
	case cr.demo && len(args) > 0:
		return term.Usagef("--demo takes no sample; to name the pipeline file, use --out")
	case cr.demo:
		return nil
	case len(args) > 1:
		return term.Usagef("create takes one sample, not %d; for several files, quote a pattern such as 'logs/*.log'", len(args))
	}
	return term.ExactArgs("a sample file, a topic or --demo")(c, args)
}

func (cr *creator) run(c *cobra.Command, args []string) error {
	if cr.module != "" {
		return cr.writeModule(c.OutOrStdout())
	}
	if cr.demo {
		return cr.write(c, "demo", scaffold.Demo(time.Now()))
	}
	sources, err := cr.sources(c, args[0])
	if err != nil {
		return err
	}
	source := sources[0]
	name := scaffold.FileName(source.Path)
	if len(sources) > 1 {
		name = scaffold.Name(databaseOf(args[0]))
	} else if source.Verb != "" {
		name = scaffold.Name(source.Name)
	}
	for _, o := range source.Options {
		if o.Variable != "" && os.Getenv(o.Variable) != o.Value {
			cr.variables = append(cr.variables, o.Variable+"=URL")
		}
	}
	if cr.topic { // the name is also a consumer group's, and the topic's own may be taken
		name = scaffold.Name(source.Topic) + "_summary"
	}
	if cr.out != "" && cr.out != "-" {
		name = scaffold.FileName(cr.out)
	}
	if sameFile(cr.path(name), source.Path) {
		return term.Usagef("%s is the sample itself; choose another file with --out", cr.path(name))
	}
	if cr.database {
		return cr.writeDatabase(c, name, source)
	}
	var text string
	if len(sources) > 1 {
		text, err = scaffold.Tables(name, sources)
	} else {
		text, err = scaffold.Pipeline(name, source)
	}
	if err != nil {
		return err
	}
	for _, s := range sources {
		printGuess(cr.term.Errors(), s)
	}
	return cr.write(c, name, text)
}

// writeDatabase writes the pipeline that copies all tables.
func (cr *creator) writeDatabase(c *cobra.Command, name string, source *infer.Source) error {
	text, err := scaffold.Database(name, source)
	if err != nil {
		return err
	}
	cr.variables = append(cr.variables, scaffold.TargetVariable+"=URL")
	cr.cluster = []string{"--data", "data"} // or each run would copy everything again
	return cr.write(c, name, text)
}

func (cr *creator) wantsTopic(c *cobra.Command) bool {
	return cr.topic || c.Flags().Changed("brokers") || c.Flags().Changed("profile")
}

// sources returns one source, or one for each table.
func (cr *creator) sources(c *cobra.Command, name string) ([]*infer.Source, error) {
	if m := urlScheme.FindStringSubmatch(name); m != nil {
		return cr.describeTables(c.Context(), m[1], name)
	}
	source, err := cr.guess(c, name)
	return []*infer.Source{source}, err
}

func (cr *creator) guess(c *cobra.Command, name string) (source *infer.Source, err error) {
	certain := cr.wantsTopic(c)
	cr.topic = certain || infer.LooksLikeTopic(name)
	if !cr.topic {
		return guessFile(c.Context(), name)
	}
	cr.cluster = cr.flagsForRun(c)
	err = cr.remote.WithConnection(c, func(ctx context.Context, conn *client.Connection) error {
		registry, err := cr.remote.Registry(conn.Cluster())
		if err == nil {
			source, err = guessTopic(ctx, client.New(conn.Cluster(), client.Options{Logger: cr.term.Logger()}), registry, name)
		}
		return err
	})
	if cmp.Or(cr.remote.Profile, profile.None) == profile.None {
		// run ignores the environment and the current profile, so spell out what they have supplied.
		_ = c.Flags().Set("brokers", cr.remote.Brokers)
		cr.cluster = cr.flagsForRun(c)
	}
	if err != nil && !certain {
		return nil, fmt.Errorf("found no file %s, so looked for a topic: %w", name, err)
	}
	return source, err
}

func guessFile(ctx context.Context, path string) (*infer.Source, error) {
	written := path
	if strings.HasPrefix(path, "~") { // a name here, but the home directory in a pipeline
		written = "./" + path
	}
	source, err := infer.Containers(ctx, written)
	if source == nil && err == nil {
		err = infer.CheckText(path)
		if matches := glob.Paths(path); err == nil && (len(matches) == 0 || matches[0] == path) {
			err = checkSampleFile(path, "create")
		}
		if err == nil {
			source, err = infer.File(ctx, written)
			err = diagnosis.WithEncodingAdvice(err, func(name string) string {
				return "name the encoding, as in: millrace query " + shell.Quote(path) + " --input-option encoding=" + name + " --as-pipeline"
			})
		}
	}
	if err != nil && ctx.Err() == nil {
		err = term.Usage(err)
	}
	return source, err
}

// checkSampleFile checks that a command can guess from a file and then read it again.
func checkSampleFile(path, command string) error {
	info, err := os.Stat(path)
	switch {
	case path == "-" && err != nil:
		return term.Usagef("%s must read its input twice; save standard input to a file first", command)
	case errors.Is(err, fs.ErrNotExist):
		return term.Usagef("file %s does not exist", path)
	case err != nil:
		return term.Usage(err)
	case info.IsDir():
		return term.Usagef("%s is a folder, not a regular file; name a file in it", path)
	case !info.Mode().IsRegular():
		return term.Usagef("%s is not a regular file; %s must read it twice", path, command)
	}
	return nil
}

func printGuess(w io.Writer, s *infer.Source) {
	rows, when := term.Quantity(int64(s.Rows), "row"), "no event time"
	if !s.Whole {
		rows = "the first " + rows
	}
	if s.Time != nil {
		when = "event time from " + term.Printable(cmp.Or(s.Time.Field, "each line"))
	}
	what := fmt.Sprintf("read %s as %s", rows, s.Format)
	if s.Rows == 0 {
		what = "read the schema of " + term.Printable(cmp.Or(s.Name, s.Topic, s.Path))
	}
	fmt.Fprintf(w, "%s: %s, %s\n", what, term.Plural(max(len(s.Columns), 1), "column", "columns"), when)
	for _, note := range s.Notes() {
		_ = style.Fprint(w, style.Warning("check:"), " ", term.Printable(note), "\n")
	}
}

func (cr *creator) path(name string) string { return cmp.Or(cr.out, name+".yaml") }

// write writes the pipeline and the schema beside it, and prints the command that runs it.
func (cr *creator) write(c *cobra.Command, name, text string) error {
	path := cr.path(name)
	if path == "-" {
		_, err := io.WriteString(c.OutOrStdout(), text)
		return err
	}
	err := cr.writeFile(path, []byte("# yaml-language-server: $schema=./"+schemaFile+"\n"+text))
	if errors.Is(err, fs.ErrExist) {
		return term.Usagef("%s already exists; replace it with --force, or choose another file with --out", path)
	} else if err != nil {
		return err
	}
	if err := cr.writeSchema(filepath.Join(filepath.Dir(path), schemaFile)); err != nil {
		return err
	}
	return style.Fprint(c.OutOrStdout(), "wrote ", term.Printable(path), ", with ", schemaFile, " for your editor; run it with\n\n  ",
		style.Bold(term.Printable(cr.nextCommand(path))), "\n")
}

func (cr *creator) writeSchema(path string) error {
	schema, err := dsl.JSONSchema(dsl.Catalog{})
	if err != nil {
		return err
	}
	if err := cr.writeFile(path, schema); !errors.Is(err, fs.ErrExist) {
		return err
	}
	if old, _ := os.ReadFile(path); !bytes.Equal(old, schema) {
		cr.term.Warn("notice", "kept a schema that differs from this version's; update it with: millrace schema > "+term.Printable(shell.Quote(path)))
	}
	return nil
}

// writeFile fails with fs.ErrExist instead of replacing a file, unless --force is set.
func (cr *creator) writeFile(path string, text []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	mode := os.O_EXCL
	if cr.force {
		mode = os.O_TRUNC
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|mode, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	return errors.Join(err, f.Close())
}

// nextCommand returns the command that runs the pipeline, on the cluster that has its topic.
func (cr *creator) nextCommand(path string) string {
	if strings.HasPrefix(path, "-") {
		path = "./" + path
	}
	return strings.Join(slices.Concat(cr.variables, []string{"millrace run", shell.Quote(path)}, cr.cluster), " ")
}

// urlPassword matches a URL up to the end of its password.
var urlPassword = regexp.MustCompile(`^(\w+://[^:/@]*):.*@`)

// flagsForRun returns the flags that are set and that run has too.
func (cr *creator) flagsForRun(c *cobra.Command) (words []string) {
	run := Run(cr.term, nodecmd.Build{}).Flags()
	c.Flags().Visit(func(f *pflag.Flag) {
		if run.Lookup(f.Name) != nil {
			words = append(words, "--"+f.Name+"="+shell.Quote(urlPassword.ReplaceAllString(f.Value.String(), "$1:PASSWORD@")))
		}
	})
	return words
}

func isFolder(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

func sameFile(a, b string) bool {
	x, errX := os.Stat(a)
	y, errY := os.Stat(b)
	return errX == nil && errY == nil && os.SameFile(x, y)
}
