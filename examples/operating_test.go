package examples

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// onlyLooks matches the commands that can be repeated until they print what a slower reader would see.
var onlyLooks = regexp.MustCompile(`^(grep |millrace (consume|plan|cluster info|pipeline (list|status))\b)|--dry-run$`)

func TestOperating(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	follow(t, guidePage(t, "operating"))
}

func TestBackupGuide(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	page, _, _ := strings.Cut(guidePage(t, "backup"), "## Copying the data directory")
	follow(t, strings.ReplaceAll(page, "127.0.0.1:9093", testseed.FreeAddress(t)))
}

// TestGuideExamples runs the example with which a page begins, up to the end of its last transcript.
func TestGuideExamples(t *testing.T) {
	t.Parallel()
	example := regexp.MustCompile("(?s).*```console\n.*?```")
	for _, name := range []string{"pipelines", "sql", "testing", "changing", "state", "workers", "troubleshooting"} {
		t.Run(name, func(t *testing.T) {
			if name != "pipelines" { // each page starts the program many times
				testseed.Slow(t)
			}
			t.Parallel()
			follow(t, example.FindString(guidePage(t, name)))
		})
	}
}

func TestMovingIn(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	page := regexp.MustCompile("(?s)```sh\n.*?```").ReplaceAllString(guidePage(t, "moving-in"), "") // conformance has a source with TLS
	follow(t, strings.ReplaceAll(page, "127.0.0.1:9093", testseed.FreeAddress(t)))
}

func guidePage(t *testing.T, name string) string {
	page, err := os.ReadFile(filepath.Join("../docs/guide", name+".md"))
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

// follow types the commands of a page into one shell, and compares what they print with the page,
// where "…" stands for anything.
func follow(t *testing.T, page string) {
	s, typed := newShell(t), 0
	for _, block := range tutorialBlock.FindAllStringSubmatch(page, -1) {
		lead, language, text := block[1], block[2], block[3]
		if language != "console" {
			s.edit(lead, language, text)
			continue
		}
		for _, step := range strings.Split("\n"+text, "\n$ ")[1:] {
			command, shown, _ := strings.Cut(step, "\n")
			check(t, onlyLooks.MatchString(command), func() error {
				printed, ok := s.enter(command)
				if ok && likeness(shown).MatchString(squeeze(printed)) {
					return nil
				}
				return fmt.Errorf("$ %s\nprinted\n%s\nthe page shows\n%s\nthe workers said\n%s%s", command, printed, shown, s.read("a.log"), s.read("b.log"))
			})
			typed++
		}
	}
	if want := strings.Count(page, "\n$ "); typed == 0 || typed != want {
		t.Errorf("typed %d of the page's %d commands", typed, want)
	}
}

func squeeze(text string) string { return strings.Join(strings.Fields(text), " ") }

// likeness returns the pattern of a squeezed output.
func likeness(shown string) *regexp.Regexp {
	return regexp.MustCompile("^" + regexp.MustCompile(` ?… ?`).ReplaceAllString(regexp.QuoteMeta(squeeze(shown)), ".*") + "$")
}

// shell is a reader's terminal, which keeps its variables and jobs. Its log has a free port, and its processes no other.
type shell struct {
	*reader
	in  io.Writer
	out *bufio.Reader
}

func newShell(t *testing.T) *shell {
	s := &shell{reader: newReader(t)}
	s.brokers = testseed.FreeAddress(t)
	wrapper := t.TempDir()
	s.must(os.WriteFile(filepath.Join(wrapper, "millrace.sh"), fmt.Appendf(nil, `case $* in
server*--listen*) set -- "$@" --registry-listen none --sync os ;;
server*) set -- "$@" --listen %s --admin-listen none --registry-listen none --sync os ;;
run*--brokers*) set -- "$@" --admin-listen none ;;
run*) unset MILLRACE_BROKERS; set -- "$@" --listen none --admin-listen none --registry-listen none ;;
esac
exec %q "$@"
`, s.brokers, filepath.Join(s.bin, "millrace")), 0o644))
	sh := exec.Command("sh")
	sh.Dir, sh.Env = s.dir, append(os.Environ(), "MILLRACE_BROKERS="+s.brokers)
	in, err := sh.StdinPipe()
	s.must(err)
	out, err := sh.StdoutPipe()
	s.must(err)
	s.must(sh.Start())
	s.in, s.out = in, bufio.NewReader(out)
	t.Cleanup(func() {
		fmt.Fprintln(in, "kill -9 $started; wait; exit")
		_ = sh.Wait() // that of the last job
	})
	fmt.Fprintf(in, "exec 2>&1; alias millrace='sh %s/millrace.sh'\n", wrapper)
	return s
}

// enter runs a command, and returns what it has printed and whether it has succeeded.
func (s *shell) enter(command string) (printed string, ok bool) {
	const end = "exit status "
	fmt.Fprintf(s.in, "{ %s\n} </dev/null\necho %s$?\n", strings.ReplaceAll(command, "127.0.0.1:9092", s.brokers), end)
	if strings.Contains(command, " &") {
		fmt.Fprintln(s.in, `started="$started $!"`)
	}
	for {
		line, err := s.out.ReadString('\n')
		s.must(err)
		if status, last := strings.CutPrefix(line, end); last {
			return strings.ReplaceAll(printed, s.brokers, "127.0.0.1:9092"), status == "0\n"
		}
		printed += line
	}
}
