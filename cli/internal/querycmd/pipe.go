package querycmd

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/query/ask"
	"github.com/millrace/millrace/internal/query/infer"
)

// A pipe that may never end is sampled for this long after its first row, or up to this size.
const (
	sampleTime  = time.Second
	sampleBytes = 4 << 20
)

// askPipe answers a query of standard input or a named pipe. A guess needs a file, and so does a second attempt,
// so it copies the input to one. If the query need not wait for the end, it copies only a sample.
func (cmd *command) askPipe(ctx context.Context, source string, endsEarly bool, newPlan func(file string) (*ask.Plan, error)) error {
	in := cmd.term.In
	name := "standard input"
	path := "/dev/stdin"
	if source != "-" {
		f, err := os.Open(source)
		if err != nil {
			return err
		}
		defer f.Close()
		in = f
		name = source
		path = source
	}
	copied, err := os.CreateTemp("", "millrace-input-")
	if err != nil {
		return fmt.Errorf("keep %s in a temporary file: %w; set TMPDIR", name, err)
	}
	defer os.Remove(copied.Name())
	defer copied.Close()
	cmd.names = strings.NewReplacer(copied.Name(), name, filepath.Base(copied.Name()), name)

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	input := readChunks(ctx, in)
	var head []byte
	ended := true
	if runtime.GOOS != "windows" && (cmd.env.Follow || cmd.asPipeline || endsEarly) {
		head, ended = input.sample(ctx)
	}
	lines := head[:bytes.LastIndexByte(head, '\n')+1]
	streams := !ended && len(lines) > 0 && utf8.Valid(lines) && !bytes.Contains(lines, []byte{0})
	if streams {
		_, err = copied.Write(lines)
	} else {
		if !cmd.several { // nothing is left to follow
			cmd.env.Follow, cmd.env.Note = false, nil
		}
		err = input.copyTo(ctx, copied, head)
	}
	if err != nil {
		return fmt.Errorf("keep %s in a temporary file: %w", name, err)
	}
	plan, err := newPlan(copied.Name())
	switch {
	case err != nil:
	case cmd.asPipeline:
		err = plan.ReadFrom(path, copied.Name())
	case streams:
		return cmd.stream(ctx, plan, name, copied.Name(), input, head)
	}
	if err != nil {
		return err
	}
	return cmd.answer(ctx, plan)
}

// stream gives the file connector a pipe with the head of the input, and then its rest.
func (cmd *command) stream(ctx context.Context, plan *ask.Plan, name, file string, input *chunks, head []byte) error {
	r, w, err := os.Pipe()
	if err != nil {
		return err
	}
	path := fmt.Sprint("/dev/fd/", r.Fd())
	cmd.names = strings.NewReplacer(path, name, file, name, filepath.Base(file), name)
	ctx, cancel := context.WithCancelCause(ctx)
	var copying sync.WaitGroup
	copying.Go(func() {
		if err := input.copyTo(ctx, w, head); err != nil {
			cancel(fmt.Errorf("read %s: %w", name, err))
		}
		w.Close()
	})
	defer func() { cancel(nil); w.Close(); r.Close(); copying.Wait() }()
	if err := plan.ReadFrom(path, file); err != nil {
		return err
	}
	return cmd.answer(ctx, plan)
}

// chunks lets a reader that blocks be read under a context.
type chunks struct {
	next chan []byte
	err  error // valid once next is closed
}

// readChunks starts a goroutine that nobody can wait for, since a read of standard input cannot be interrupted.
// It ends with the first read that returns after ctx.
func readChunks(ctx context.Context, in io.Reader) *chunks {
	c := &chunks{next: make(chan []byte)}
	go func() {
		for buffer := make([]byte, 256<<10); c.err == nil; {
			var n int
			n, c.err = in.Read(buffer)
			select {
			case c.next <- bytes.Clone(buffer[:n]):
			case <-ctx.Done():
				return
			}
		}
		close(c.next)
	}()
	return c
}

func (c *chunks) sample(ctx context.Context) (head []byte, ended bool) {
	var enough <-chan time.Time
	for len(head) < sampleBytes {
		select {
		case chunk, ok := <-c.next:
			if !ok {
				return head, true
			}
			head = append(head, chunk...)
			if enough == nil && bytes.Contains(chunk, []byte("\n")) && !infer.MayBeHeader(string(head[:bytes.LastIndexByte(head, '\n')])) {
				enough = time.After(sampleTime)
			}
		case <-enough:
			return head, false
		case <-ctx.Done():
			return head, true
		}
	}
	return head, false
}

// copyTo writes head, and then the rest of the input.
func (c *chunks) copyTo(ctx context.Context, w io.Writer, head []byte) error {
	for chunk, ok := head, true; ok; {
		if _, err := w.Write(chunk); err != nil {
			return err
		}
		select {
		case chunk, ok = <-c.next:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if c.err == io.EOF {
		return nil
	}
	return c.err
}
