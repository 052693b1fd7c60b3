package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/bench/internal/peerkit"
	"github.com/millrace/millrace/bench/internal/revision"
)

// patience ends a hang.
const patience = 3 * time.Minute

// jobPrefix begins the name of everything that a single trial creates.
const jobPrefix = "job"

// A program is a build of millrace.
type program struct {
	path    string
	isSweep bool // it is a build of this command, so it has the code of goapi.go
}

// A lab runs programs in a temporary directory, beside a node whose processor time does not count.
//
// Its methods return no errors. Like a bufio.Writer it keeps the first, and does nothing more until finish returns it.
type lab struct {
	options
	dir        string
	node       *exec.Cmd
	connection []string // the flags that reach the node
	client     *kgo.Client
	service    *httptest.Server  // answers the operator lookup
	inputs     map[string]string // files and topics, by what they hold
	jobs       int
	err        error
}

// install builds the programs, and installs DuckDB.
func (o *options) install(ctx context.Context, ours, other string) (err error) {
	if o.ours, err = findProgram(ctx, ours); err != nil {
		return fmt.Errorf("-program: %w", err)
	}
	if o.other, err = findProgram(ctx, other); err != nil {
		return fmt.Errorf("-against: %w", err)
	}
	o.duckdb = filepath.Join(peerkit.Cache(), "duckdb-sweep")
	return peerkit.Install(ctx, o.duckdb, nil, peerkit.DuckDBSteps)
}

func openLab(ctx context.Context, o options) (_ *lab, err error) {
	l := &lab{options: o, inputs: map[string]string{}}
	if l.dir, err = os.MkdirTemp("", "millrace-sweep-"); err != nil {
		return nil, err
	}
	l.service = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"v":%d}`, len(r.URL.Path[1:]))
	}))
	brokers, registry := l.freeAddress(), l.freeAddress()
	l.connection = []string{"--brokers", brokers, "--registry", "http://" + registry}
	l.node = l.start(l.ours.command("server", "--data", "log", "--sync", "os", "--listen", brokers, "--registry-listen", registry, "--admin-listen", "none"))
	l.client, err = kgo.NewClient(kgo.SeedBrokers(brokers), kgo.ProducerLinger(0))
	l.fail(err)
	l.await(ctx, "the node", func() bool { return l.client.Ping(ctx) == nil && get(ctx, registry, "/subjects") != "" })
	if l.err != nil {
		l.close()
	}
	return l, l.err
}

// findProgram returns this program for "", or else a file, or else a build of this command on a revision.
func findProgram(ctx context.Context, name string) (p program, err error) {
	info, statErr := os.Stat(name)
	p.isSweep = statErr != nil || info.IsDir()
	switch {
	case name == "":
		p.path, err = os.Executable()
	case p.isSweep:
		p.path, err = revision.Build(ctx, name, "./bench/sweep")
	default:
		p.path, err = filepath.Abs(name)
	}
	return p, err
}

func (p program) command(args ...string) *exec.Cmd {
	cmd := exec.Command(p.path, args...)
	cmd.Env = append(os.Environ(), millraceEnv+"=1")
	return cmd
}

func (l *lab) close() {
	if l.client != nil {
		l.client.Close()
	}
	kill(l.node)
	l.service.Close()
	if err := os.RemoveAll(l.dir); err != nil {
		fmt.Fprintln(os.Stderr, "sweep:", err)
	}
}

func (l *lab) fail(err error) { l.err = cmp.Or(l.err, err) }

// newJob returns an unused name for a pipeline, a topic or a file, which finish removes.
func (l *lab) newJob() string {
	l.jobs++
	return fmt.Sprint(jobPrefix, l.jobs)
}

// finish removes the files and topics of all jobs, and returns the first error since its last call.
func (l *lab) finish(ctx context.Context) error {
	files, _ := filepath.Glob(filepath.Join(l.dir, jobPrefix+"*"))
	for _, file := range files {
		l.fail(os.RemoveAll(file))
	}
	existing, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, l.client)
	if err == nil {
		deletion := kmsg.NewPtrDeleteTopicsRequest()
		for _, t := range existing.Topics {
			if strings.Contains(*t.Topic, jobPrefix) {
				deletion.Topics = append(deletion.Topics, kmsg.DeleteTopicsRequestTopic{Topic: t.Topic})
			}
		}
		_, err = deletion.RequestWith(ctx, l.client)
	}
	err, l.err = cmp.Or(l.err, err), nil
	return err
}

// start starts a command in the lab's directory. Its Stderr is then a fmt.Stringer, to be read once it has ended.
func (l *lab) start(cmd *exec.Cmd) *exec.Cmd {
	cmd.Dir, cmd.Stderr = l.dir, new(bytes.Buffer)
	if l.err == nil {
		l.fail(cmd.Start())
	}
	return cmd
}

func kill(cmd *exec.Cmd) {
	if cmd.Process != nil {
		_ = cmd.Process.Kill() // it may have exited
		_ = cmd.Wait()
	}
}

// run runs a command to its end. It returns the command's processor time, and what it printed as the result.
func (l *lab) run(ctx context.Context, cmd *exec.Cmd) outcome {
	var out bytes.Buffer
	cmd.Stdout = &out
	l.start(cmd)
	if l.err != nil {
		return printed(0, nil)
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = cmd.Process.Kill() })()
	if err := cmd.Wait(); err != nil {
		l.fail(fmt.Errorf("%s: %w: %s", filepath.Base(cmd.Path), cmp.Or(ctx.Err(), err), cmd.Stderr))
	}
	return printed(cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime(), out.Bytes())
}

// connected returns a command that uses the node.
func (l *lab) connected(p program, args ...string) *exec.Cmd {
	return p.command(append(args, l.connection...)...)
}

var duckTimer = regexp.MustCompile(`Run Time \(s\): real \S+ user (\S+) sys (\S+)\n`)

// duck runs statements in DuckDB, on one thread, which needs the least processor time. Its own timer leaves out its start,
// which varies by more than many a query takes.
func (l *lab) duck(ctx context.Context, statements string) outcome {
	const settings = "SET autoinstall_known_extensions = false; SET TimeZone = 'UTC'; SET integer_division = true"
	out := l.run(ctx, peerkit.DuckDB(l.duckdb, 1, settings, ".timer on", statements)).result()
	var processor time.Duration
	for _, timed := range duckTimer.FindAllSubmatch(out, -1) {
		both, err := time.ParseDuration(fmt.Sprintf("%ss%ss", timed[1], timed[2]))
		l.fail(err)
		processor += both
	}
	return printed(processor, duckTimer.ReplaceAll(out, nil))
}

// duckRows returns the statement that prints the rows of a query as millrace does.
func duckRows(sql string) string { return "COPY (" + sql + ") TO '/dev/stdout' (FORMAT json)" }

// duckView returns the statement that gives a file's rows a name.
func duckView(name, file string, columns []column) string {
	types := "columns = {" + join(columns, func(c column) string { return c.name + ": '" + c.duck + "'" }) + "}"
	reader := map[string]string{
		".json":    "read_json('%s', format = 'newline_delimited', " + types + ")",
		".csv":     `read_csv('%s', auto_detect = false, header = true, delim = ',', quote = '"', escape = '"', ` + types + ")",
		".parquet": "read_parquet('%s')",
	}[filepath.Ext(file)]
	return "CREATE VIEW " + name + " AS FROM " + fmt.Sprintf(reader, file) + "; "
}

// write writes the file of a pipeline, and returns its name.
func (l *lab) write(job string, p pipeline) string {
	text := strings.ReplaceAll(p.text(job), "http://service", l.service.URL)
	l.fail(os.WriteFile(filepath.Join(l.dir, job+".yaml"), []byte(text), 0o600))
	return job + ".yaml"
}

// worker returns the command that runs a pipeline on the node.
func (l *lab) worker(with program, job string, p pipeline, admin string) *exec.Cmd {
	return l.connected(with, "run", l.write(job, p), "--quiet", "--data", job+".data", "--admin-listen", admin)
}

// input returns the name of a file or topic, which create fills when it is first needed.
func (l *lab) input(extension string, columns []column, rows int, create func(name string)) string {
	key := fmt.Sprintf("%s %d %s %s", extension, rows, schemaOf(columns), appendJSON(nil, columns, 0))
	if l.inputs[key] == "" {
		l.jobs++
		name := fmt.Sprint("input", l.jobs, extension)
		create(name)
		if l.err != nil {
			return name
		}
		l.inputs[key] = name
	}
	return l.inputs[key]
}

// file returns a file of events as json, csv or parquet.
func (l *lab) file(ctx context.Context, format string, columns []column, rows int) string {
	return l.input("."+format, columns, rows, func(name string) {
		if format != "parquet" {
			l.fail(writeEvents(filepath.Join(l.dir, name), format, columns, rows))
			return
		}
		source := fileSource(l.file(ctx, "json", columns, rows), "json", columns)
		l.run(ctx, l.ours.command("query", l.write(l.newJob(), pipeline{source: source}), "--node", "events", "--out", name))
	})
}

// topic returns a topic with the flat columns as JSON, which no trial may change.
func (l *lab) topic(ctx context.Context, rows int) string {
	return l.input("", flat, rows, func(name string) { l.produce(ctx, l.ours, name, flat, rows) })
}

// produce writes events to a topic with `millrace produce`.
func (l *lab) produce(ctx context.Context, with program, topic string, columns []column, rows int, flags ...string) outcome {
	lines, err := os.Open(filepath.Join(l.dir, l.file(ctx, "json", columns, rows)))
	l.fail(err)
	defer lines.Close()
	cmd := l.connected(with, append([]string{"produce", topic}, flags...)...)
	cmd.Stdin = lines
	return l.run(ctx, cmd)
}

func (l *lab) freeAddress() string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		l.fail(err)
		return ""
	}
	defer listener.Close()
	return listener.Addr().String()
}

func (l *lab) await(ctx context.Context, what string, done func() bool) {
	for began := time.Now(); l.err == nil && !done(); time.Sleep(50 * time.Millisecond) {
		l.fail(ctx.Err())
		if time.Since(began) > patience {
			l.fail(errors.New("gave up waiting for " + what))
		}
	}
}

// get returns a page of one of the lab's servers, or "" if it does not answer.
func get(ctx context.Context, address, path string) string {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+path, nil)
	if err != nil {
		return ""
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return ""
	}
	defer response.Body.Close()
	page, _ := io.ReadAll(response.Body)
	return string(page)
}
