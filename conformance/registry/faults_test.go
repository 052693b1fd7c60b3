//go:build unix

package registry

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/conformance/cluster"
	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

type version struct {
	ID, Version int
	Schema      string
}

// call decodes the answer to "METHOD PATH" into v, unless that is nil.
func call(address, request, body string, v any) error {
	method, path, _ := strings.Cut(request, " ")
	req, err := http.NewRequest(method, "http://"+address+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	resp, err := (&http.Client{Timeout: testwait.Limit}).Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s %s %v", request, resp.Status, answer, err)
	}
	if v == nil {
		return nil
	}
	return json.Unmarshal(answer, v)
}

// register adds a record with one optional field, which is compatible with every other of its kind.
func register(address, subject, field string) (v version, err error) {
	v.Schema = fmt.Sprintf(`{"type":"record","name":"R","fields":[{"name":%q,"type":"int","default":0}]}`, field)
	err = call(address, "POST /subjects/"+subject+"/versions", fmt.Sprintf(`{"schema":%q}`, v.Schema), &v)
	return v, err
}

// Each node has a writer. One node after another is killed or frozen under them.
func TestRacingWritersOnAClusterThatFails(t *testing.T) {
	var addresses []string
	c := cluster.Start(t, cluster.Options{Prepare: func(n *cluster.Node) {
		addresses = append(addresses, "127.0.0.1:"+rig.FreePort(t))
		n.Flags = append(n.Flags, "--registry-listen", addresses[len(addresses)-1])
	}})
	var acknowledged [3][]version
	var counts [3]atomic.Int64
	var stop atomic.Bool
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop.Store(true)
	for w, address := range addresses {
		writers.Go(func() {
			for i := 0; !stop.Load(); i++ {
				if v, err := register(address, "s", fmt.Sprintf("f%d_%d", w, i)); err == nil {
					acknowledged[w] = append(acknowledged[w], v)
					counts[w].Add(1)
				}
				time.Sleep(20 * time.Millisecond)
			}
		})
	}
	progress := func(writers ...int) {
		for _, w := range writers {
			goal := counts[w%3].Load() + 4
			c.Await("registrations", func() error {
				if counts[w%3].Load() < goal {
					return fmt.Errorf("writer %d is stuck", w%3)
				}
				return nil
			})
		}
	}
	progress(0, 1, 2)
	for i, n := range c.Nodes() {
		interrupt, resume := n.Kill, n.Start
		if i == 1 {
			interrupt, resume = n.Pause, n.Resume
		}
		interrupt()
		progress(i+1, i+2)
		resume()
		progress(i)
	}
	stop.Store(true)
	writers.Wait()

	for _, address := range addresses {
		var all []version
		rig.Until(t, func() error { return call(address, "GET /schemas", "", &all) })
		for i, v := range all {
			if v.ID != i+1 || v.Version != i+1 {
				t.Fatalf("%s has %v in place %d", address, v, i+1)
			}
		}
		for _, own := range acknowledged {
			for _, v := range own {
				if v.ID > len(all) || all[v.ID-1] != v {
					t.Fatalf("%s lacks %v, which was acknowledged", address, v)
				}
			}
		}
		t.Logf("%s has %d versions", address, len(all))
	}
}

func TestTheHighestIDSurvivesCompactionAndKill(t *testing.T) {
	n, address := startNode(t, "--config", "log.cleaner.backoff.ms=100")
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, subject := range []string{"kept", "soft", "hard"} {
		_, err := register(address, subject, subject)
		must(err)
	}
	rig.Must(t, "config", "set", "topic/_schemas", "delete.retention.ms=1", "max.compaction.lag.ms=100", "segment.ms=100", "min.cleanable.dirty.ratio=0", "-b", n.Brokers)
	for _, path := range []string{"soft", "hard", "hard?permanent=true"} {
		must(call(address, "DELETE /subjects/"+path, "", nil))
	}
	rig.Until(t, func() error {
		must(call(address, "PUT /config", `{"compatibility":"FULL"}`, nil)) // closes a segment
		if records := rig.Must(t, "consume", "_schemas", "--keys", "-b", n.Brokers); strings.Contains(records, "hard") {
			return fmt.Errorf("the topic is not compacted yet:\n%s", records)
		}
		return nil
	})
	n.Kill()
	n.Start()
	var subjects []string
	rig.Until(t, func() error { return call(address, "GET /subjects", "", &subjects) })
	must(call(address, "GET /schemas/ids/2", "", nil))
	if v, err := register(address, "new", "new"); err != nil || v.ID != 4 || fmt.Sprint(subjects) != "[kept]" {
		t.Errorf("subjects %v; the next schema is %v, %v", subjects, v, err)
	}
}
