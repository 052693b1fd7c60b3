package queries

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/console/internal/child"
	"github.com/millrace/millrace/internal/console/internal/logpipe"
)

// idleAfter is how long a process, and the rows that it holds, outlive its last query.
const idleAfter = 10 * time.Minute

// processes has the children between their jobs. It is safe for concurrent use. There are never more than have run at once.
type processes struct {
	dir     string
	running sync.WaitGroup // counts the children

	mu   sync.Mutex
	idle []*process // the last one used is last, and is likely to hold the right rows
}

type process struct {
	*child.Process
	pipe   *logpipe.Server
	expiry *time.Timer // while it is idle
}

// run has a child do a job.
func (s *processes) run(ctx context.Context, j job, access logpipe.Access) (*result, error) {
	p, err := s.take(j)
	if err != nil {
		return nil, err
	}
	defer s.put(p)
	j.Dir = p.Dir.Path
	j.SortBytes = p.Dir.Room(j.Limits.Limits)
	path := filepath.Join(j.Dir, answerFile)
	defer os.Remove(path)
	found := &result{began: time.Now()}
	var served logpipe.Served
	err = p.Run(ctx, j.Limits.Limits, func() (err error) {
		served, err = p.pipe.Serve(ctx, access, j, &found.outcome)
		return err
	})
	switch {
	case served.Refusal != nil:
		return nil, api.Codef(http.StatusForbidden, "forbidden", "%v", served.Refusal)
	case err != nil:
		return nil, err
	case found.Fault != nil && j.Statement != nil:
		return nil, found.Fault
	case found.Problem != nil:
		return nil, found.Problem
	}
	found.topics = served.Topics
	return found, found.take(path, s.dir)
}

// take returns an idle child, or starts one.
func (s *processes) take(j job) (*process, error) {
	for !j.HoldsNothing {
		p := s.takeIdle(func(*process) bool { return true })
		if p == nil {
			break
		}
		if !p.Ended() {
			return p, nil
		}
		s.end(p)
	}
	started, err := child.Start(s.dir, j.Limits.MemoryBytes)
	if err != nil {
		return nil, err
	}
	s.running.Add(1)
	return &process{Process: started, pipe: logpipe.NewServer(started.In, started.Out)}, nil
}

// takeIdle removes the last idle child that is wanted, and returns it or nil.
func (s *processes) takeIdle(wanted func(*process) bool) *process {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, p := range slices.Backward(s.idle) {
		if wanted(p) {
			p.expiry.Stop()
			s.idle = slices.Delete(s.idle, i, i+1)
			return p
		}
	}
	return nil
}

// put keeps a child for the next job, unless it has ended.
func (s *processes) put(p *process) {
	if p.Ended() {
		s.end(p)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.idle = append(s.idle, p)
	p.expiry = time.AfterFunc(idleAfter, func() {
		if s.takeIdle(func(other *process) bool { return other == p }) != nil {
			s.end(p)
		}
	})
}

func (s *processes) end(p *process) {
	p.Close()
	s.running.Done()
}

// close ends all children. No job may be running.
func (s *processes) close() {
	for {
		p := s.takeIdle(func(*process) bool { return true })
		if p == nil {
			break
		}
		s.end(p)
	}
	s.running.Wait()
}
