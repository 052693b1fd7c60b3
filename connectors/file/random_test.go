package file

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// TestRandomRotation has a program write lines to app.log while log rotation renames,
// copies, compresses and replaces it, and a pipeline reads, commits, aborts and restarts.
// Every line has to be committed exactly once, and in order if one split reads them.
func TestRandomRotation(t *testing.T) {
	for seed := range testseed.Explore(testseed.Size(5, 20)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { newWorld(t, seed).live(60) })
		})
	}
}

// world is a log, its rotation, and the pipeline that reads it.
type world struct {
	*runs
	rand   *rand.Rand
	follow bool
	dated  bool // rotated files are named by their dates, not counted

	now       time.Time // of the file system
	written   []string
	open      bool // the last line has no end
	rotations int
	history   []string

	source  connectors.Source
	splits  []connectors.Split
	readers map[string]connectors.Reader
	ended   map[string]bool
	epoch   []string          // rows that were read since the last commit
	reached map[string][]byte // where that came to
	rows    []string          // that have committed
}

func newWorld(t *testing.T, seed uint64) *world {
	r := rand.New(rand.NewPCG(seed, 0))
	w := &world{rand: r, follow: r.IntN(2) == 0, dated: r.IntN(3) == 0, now: time.Now(), reached: map[string][]byte{}, ended: map[string]bool{}}
	w.runs = newRuns(t, []string{"app.log", "app.log*", "*.log"}[r.IntN(3)])
	w.history = append(w.history, fmt.Sprintf("%s follow=%v dated=%v", w.path, w.follow, w.dated))
	w.append(1)
	return w
}

func (w *world) live(steps int) {
	defer func() {
		if w.t.Failed() {
			w.t.Logf("what happened:\n%s\nwarnings: %s", strings.Join(w.history, "\n"), w.log.String())
		}
	}()
	w.start()
	w.read(1)
	w.commit() // a new pipeline reads what the path names when it commits first
	for range steps {
		w.now = w.now.Add(time.Duration(1+w.rand.IntN(50)) * time.Second)
		switch n := w.rand.IntN(20); {
		case n < 6:
			w.append(1 + w.rand.IntN(5))
		case n < 9:
			w.rotate()
		case n < 14:
			w.read(1 + w.rand.IntN(3))
		case n < 16:
			w.commit()
		case n < 17:
			w.abort()
		case n < 18:
			w.discover()
		default:
			w.stop()
			w.start()
		}
	}
	w.finish()
}

// finish reads what is left and compares.
func (w *world) finish() {
	w.append(1) // a rotated file is left once the new one has something
	if w.open {
		w.append(0)
	}
	for range 4 {
		w.read(60)
		w.commit()
		if !w.follow {
			w.stop()
			w.start()
		}
		w.discover()
	}
	w.stop()
	got, want := w.rows, w.written
	if w.path != "app.log" {
		got, want = slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))
	}
	if !slices.Equal(got, want) {
		w.t.Errorf("of %d lines %s", len(want), w.difference())
	}
}

// difference says which lines did not come once.
func (w *world) difference() string {
	times := map[string]int{}
	for _, row := range w.rows {
		times[row]++
	}
	var wrong []string
	for _, line := range w.written {
		if n := times[line]; n != 1 {
			wrong = append(wrong, fmt.Sprintf("%.5s came %d times", line, n))
		}
		delete(times, line)
	}
	for row := range times {
		wrong = append(wrong, fmt.Sprintf("%.20q was never written", row))
	}
	if wrong == nil {
		return fmt.Sprintf("came in another order: %.5s", w.rows)
	}
	return strings.Join(wrong, ", ")
}

func (w *world) note(format string, args ...any) {
	w.history = append(w.history, fmt.Sprintf(format, args...))
}

// append writes so many lines. The last one may lack its end, which then comes first the
// next time.
func (w *world) append(n int) {
	var text strings.Builder
	if w.open {
		text.WriteByte('\n')
	}
	for i := range n {
		line := fmt.Sprintf("%05d", len(w.written))
		for range w.rand.IntN(2) * w.rand.IntN(60) {
			line += strconv.Itoa(w.rand.IntN(1_000_000_000))
		}
		w.written = append(w.written, line)
		text.WriteString(line)
		w.open = i == n-1 && len(w.written) > 1 && w.rand.IntN(5) == 0
		if !w.open {
			text.WriteByte('\n')
		}
	}
	w.open = w.open && n > 0
	f, err := os.OpenFile(w.file("app.log"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err == nil {
		_, err = f.WriteString(text.String())
		err = errors.Join(err, f.Close())
	}
	w.must(err)
	w.touch("app.log")
	w.note("write %d, open=%v: up to %05d", n, w.open, len(w.written)-1)
}

func (w *world) touch(name string) { w.must(os.Chtimes(w.file(name), w.now, w.now)) }

func (w *world) rotate() {
	if _, err := os.Stat(w.file("app.log")); err != nil {
		return // rotated, and nothing came since
	}
	if w.rand.IntN(4) == 0 {
		w.replace()
		return
	}
	if w.open && w.follow && w.path != "app.log" {
		w.append(0) // a rotated file that the pattern finds by itself is not left
	}
	w.open = false // the program begins the next file with a new line
	to := "app.log.1"
	if w.dated {
		to = fmt.Sprintf("app.log-%d", 20260101+w.rotations)
	} else {
		w.shift()
	}
	w.rotations++
	if w.rand.IntN(2) == 0 {
		w.copyTruncate("app.log", to)
		w.touch(to)
		w.now = w.now.Add(time.Millisecond)
		w.touch("app.log")
		w.note("copy to %s and truncate", to)
		return
	}
	w.rename("app.log", to)
	w.note("rename to %s", to)
	if w.rand.IntN(2) == 0 {
		w.must(os.WriteFile(w.file("app.log"), nil, 0o644))
		w.touch("app.log")
		w.note("new app.log")
	}
}

// shift counts the rotated files up, and compresses some.
func (w *world) shift() {
	for i := w.rotations; i > 0; i-- {
		name, next := fmt.Sprintf("app.log.%d", i), fmt.Sprintf("app.log.%d", i+1)
		if _, err := os.Stat(w.file(name)); err != nil {
			w.rename(name+".gz", next+".gz")
			continue
		}
		w.rename(name, next)
		if w.rand.IntN(2) == 0 {
			w.compress(next)
			w.note("compress %s", next)
		}
	}
}

// replace writes the file again under its name, as an editor or rsync does.
func (w *world) replace() {
	text, err := os.ReadFile(w.file("app.log"))
	w.must(err)
	w.must(os.WriteFile(w.file(".new"), text, 0o644))
	w.rename(".new", "app.log")
	w.touch("app.log")
	w.note("replace by a copy")
}

func (w *world) start() {
	w.source = w.runs.source(w.follow)
	w.readers = map[string]connectors.Reader{}
	w.look()
	w.note("start with %v", w.names())
}

func (w *world) names() (names []string) {
	for _, s := range w.splits {
		names = append(names, filepath.Base(s.ID))
	}
	return names
}

// look opens a reader for every split.
func (w *world) look() {
	w.source.(connector.Resumer).Resume(w.committed)
	splits, err := w.source.Splits(w.t.Context())
	w.must(err)
	w.splits = splits
	for _, s := range splits {
		w.readers[s.ID], err = w.source.Open(w.t.Context(), s, w.committed[s.ID])
		w.must(err)
	}
}

func (w *world) read(times int) {
	before := len(w.epoch)
	for _, s := range w.splits {
		for range times {
			if w.ended[s.ID] {
				break
			}
			got, err := w.readers[s.ID].Read(w.t.Context())
			if errors.Is(err, io.EOF) {
				w.ended[s.ID] = true
				break
			}
			w.must(err)
			for i := range got.Batch.Rows {
				w.epoch = append(w.epoch, strings.Clone(got.Batch.Cols[0].ValueStr(i)))
			}
			w.reached[s.ID] = slices.Clone(got.Next)
		}
	}
	w.note("read %.5s", w.epoch[before:])
}

func (w *world) commit() {
	maps.Copy(w.committed, w.reached)
	w.rows = append(w.rows, w.epoch...)
	w.epoch = nil
	clear(w.reached)
	w.note("commit")
	if w.rand.IntN(4) == 0 {
		w.compareReplay()
	}
}

// compareReplay checks that a replay gives the committed rows.
func (w *world) compareReplay() {
	got, _ := w.replay()
	want := slices.Clone(w.rows)
	if w.path != "app.log" {
		slices.Sort(got)
		slices.Sort(want)
	}
	if !slices.Equal(got, want) {
		w.t.Fatalf("a replay gives %.5s, want %.5s", got, want)
	}
}

// abort reads again from the last commit on.
func (w *world) abort() {
	w.closeReaders()
	w.note("abort")
	w.look()
}

// discover looks for new splits as the engine does: with them it begins again.
func (w *world) discover() {
	w.commit()
	w.source.(connector.Resumer).Resume(w.committed)
	splits, err := w.source.Splits(w.t.Context())
	w.must(err)
	if !slices.Equal(splits, w.splits) {
		w.closeReaders()
		w.look()
		w.note("other splits: %v", w.names())
	}
}

func (w *world) closeReaders() {
	for _, r := range w.readers {
		w.must(r.Close())
	}
	clear(w.readers)
	clear(w.ended)
	w.epoch = nil
	clear(w.reached)
}

func (w *world) stop() {
	w.closeReaders()
	w.must(w.source.Close())
	w.note("stop")
}
