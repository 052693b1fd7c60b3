package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/storage/objectstore"
	"github.com/millrace/millrace/internal/wait"
)

// copyStreams is how many objects the baseline of a restore downloads at once.
const copyStreams = 10

var backupScenarios = []scenario{
	{"backup_produce", onTier((*tiered).produceWithBackups)},
	{"backup_restore", onTier((*tiered).restores)},
}

func init() { scenarios = append(scenarios, backupScenarios...) }

// produceWithBackups measures the node under a steady load, for the time from one backup to the next. With the
// default of -rows that is a minute.
func (b *tiered) produceWithBackups(ctx context.Context) error {
	const perSecond = 250
	interval := max(time.Duration(b.rows)*15*time.Microsecond, time.Second)
	var cpu, p99 [2]time.Duration
	for i, name := range []string{"no backups", fmt.Sprint("a backup each ", interval)} {
		t, err := b.newTopic(ctx)
		if err != nil {
			return err
		}
		var last time.Time
		if i == 1 {
			if last, err = b.backUp(ctx, interval); err != nil {
				return err
			}
		}
		var took []time.Duration
		req, tick := t.produce(upTo(1), historyBatch), time.Tick(time.Second/perSecond)
		got, err := side{cost: nodes{b.child}.cost, run: func() error {
			done := make(chan error, 1)
			go func() {
				err := wait.For(ctx, interval)
				if i == 1 {
					_, err = b.awaitBackup(ctx, last)
				}
				done <- err
			}()
			for len(done) == 0 && err == nil {
				<-tick
				began := time.Now()
				_, err = t.wire.ask(req)
				took = append(took, time.Since(began))
			}
			return errors.Join(err, <-done)
		}}.measureElsewhere()
		if err != nil {
			return err
		}
		cpu[i], p99[i] = got.cpu/time.Duration(len(took)), b.addLatency(name, took, perSecond)
		if _, err := b.admin.DeleteTopic(ctx, t.topic); err != nil {
			return err
		}
	}
	b.note(float64(cpu[1])/float64(cpu[0]), "the node's processor time per produce with a backup each %v over that without", interval)
	b.note(float64(p99[1])/float64(p99[0]), "p99 of produce with backups over that without")
	return nil
}

// restores compares the command with a download of the same objects, at two sizes.
func (b *tiered) restores(ctx context.Context) error {
	t, err := b.newTopic(ctx)
	if err != nil {
		return err
	}
	dir := b.data + "/restored"
	clean := func() error { return os.RemoveAll(dir) }
	unit, written := b.rows/10/historyBatch*historyBatch, 0
	for _, events := range []int{unit, 10 * unit} {
		if err := t.fill(events - written); err != nil {
			return err
		}
		written = events
		if _, err := b.backUp(ctx, time.Hour); err != nil {
			return err
		}
		var peakBytes int64
		if err := b.compare(
			side{name: fmt.Sprint("restore of ", events), events: events, check: clean, run: func() error { return b.restore(ctx, dir, &peakBytes) }},
			side{name: fmt.Sprint("copy of ", events), events: events, check: clean, run: func() error { return b.copyObjects(ctx, dir) }},
		); err != nil {
			return err
		}
		restore, copied := b.lastPair()
		b.report.Results = b.report.Results[:len(b.report.Results)-2] // their processor time is the store's
		b.note(median(restore.WallNs)*float64(events)/1e9, "seconds to restore %d events", events)
		b.note(median(restore.WallNs)/median(copied.WallNs), "that time over the time to copy the objects")
		b.note(float64(peakBytes)/(1<<20), "MiB resident at most during that restore")
	}
	return b.idleBackup(ctx)
}

// idleBackup measures the objects that a backup adds when nothing was written.
func (b *tiered) idleBackup(ctx context.Context) error {
	before, err1 := b.backupObjects(ctx)
	_, err2 := b.backUp(ctx, time.Hour)
	after, err3 := b.backupObjects(ctx)
	var manifest, others int64
	for key, size := range after {
		if strings.Contains(key, "/manifest/") {
			manifest = max(manifest, size)
		} else {
			others += size - before[key]
		}
	}
	b.note(float64(manifest), "bytes of the manifest that a backup of an idle node uploads")
	b.note(float64(others), "bytes that it uploads besides")
	return errors.Join(err1, err2, err3)
}

// restore runs a drill, which lacks only the fixed waits for the tier's old owner. It raises peakBytes.
func (b *tiered) restore(ctx context.Context, dir string, peakBytes *int64) error {
	exe, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, exe, "cluster", "restore", "--data", dir, "--tier", "s3://tier", "--tier-credentials", "none", "--tier-read-only", "--yes")
	cmd.Env = []string{commandEnv + "=1", "AWS_ENDPOINT_URL=" + b.endpoint, "AWS_REGION=us-east-1"}
	var said strings.Builder
	cmd.Stderr = &said
	if err := cmd.Start(); err != nil {
		return err
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	for ; len(ended) == 0; time.Sleep(10 * time.Millisecond) { // its Rusage would include this process's memory
		kb, _ := strconv.ParseInt(strings.TrimSuffix(procField(fmt.Sprintf("/proc/%d/status", cmd.Process.Pid), "VmHWM"), " kB"), 10, 64)
		*peakBytes = max(*peakBytes, kb<<10)
	}
	if err := <-ended; err != nil {
		return fmt.Errorf("%w: %s", err, &said)
	}
	return nil
}

// copyObjects downloads each object of the backups with one request, into a file that it syncs.
func (b *tiered) copyObjects(ctx context.Context, dir string) error {
	objects, err := b.backupObjects(ctx)
	if err := errors.Join(err, os.Mkdir(dir, 0o700)); err != nil {
		return err
	}
	keys, errs := make(chan string), make([]error, copyStreams)
	var copying sync.WaitGroup
	for i := range errs {
		copying.Go(func() {
			for key := range keys {
				errs[i] = errors.Join(errs[i], copyObject(b.endpoint+"/tier/"+key, dir))
			}
		})
	}
	for key := range objects {
		keys <- key
	}
	close(keys)
	copying.Wait()
	return errors.Join(errs...)
}

func copyObject(url, dir string) error {
	resp, err := http.Get(url)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("get %s: %s", url, resp.Status)
	}
	f, err := os.CreateTemp(dir, "")
	if err != nil {
		return err
	}
	_, err = io.CopyBuffer(struct{ io.Writer }{f}, resp.Body, make([]byte, 1<<20)) // a File would use its own small buffer
	return errors.Join(err, f.Sync(), f.Close())
}

// backUp waits for a new backup, sets the interval to the next, and returns the time of the newest.
func (b *tiered) backUp(ctx context.Context, next time.Duration) (at time.Time, err error) {
	now := time.Now()
	for _, interval := range []time.Duration{time.Second, next} {
		results, err := b.admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: "backup.interval.ms", Value: new(fmt.Sprint(interval.Milliseconds()))}})
		if err != nil {
			return at, err
		}
		if results[0].Err != nil {
			return at, results[0].Err
		}
		if at, err = b.awaitBackup(ctx, now); err != nil {
			return at, err
		}
	}
	return at, nil
}

// awaitBackup returns the time of the newest backup, once that is after the given one.
func (b *tiered) awaitBackup(ctx context.Context, after time.Time) (time.Time, error) {
	for {
		objects, err := b.backupObjects(ctx)
		var newestMs int64
		for key := range objects {
			if strings.Contains(key, "/manifest/") {
				_, digits, _ := strings.Cut(path.Base(key), "-")
				ms, _ := strconv.ParseInt(digits, 10, 64)
				newestMs = max(newestMs, ms)
			}
		}
		if err != nil || newestMs > after.UnixMilli() {
			return time.UnixMilli(newestMs), err
		}
		if err := wait.For(ctx, 100*time.Millisecond); err != nil {
			return after, fmt.Errorf("wait for a backup: %w", err)
		}
	}
}

// backupObjects returns the sizes of all backups' objects by key.
func (b *tiered) backupObjects(ctx context.Context) (map[string]int64, error) {
	sizes := map[string]int64{}
	store := objectstore.NewFolder("tier", "", objectstore.Access{Endpoint: b.endpoint, Region: "us-east-1", Credentials: objectstore.Anonymous})
	return sizes, store.List(ctx, "", func(key string, size int64) {
		if strings.Contains(key, "/backup/") {
			sizes[key] = size
		}
	})
}
