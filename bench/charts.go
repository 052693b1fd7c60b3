package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/millrace/millrace/bench/internal/processes"
	"github.com/millrace/millrace/internal/console"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log"
)

func init() {
	console.QueryMain(os.Args[1:])
	scenarios = append(scenarios, scenario{"charts", charts})
}

// chartsYAML writes the same table to two topics.
const chartsYAML = `
pipeline: charts
sources:
  orders: {topic: {name: orders, end: latest, changes: true}, schema: {city: string}}
operators:
  totals: {from: orders, aggregate: {by: [city], compute: {n: count()}}}
sinks:
  new: {from: totals, topic: new}
  old: {from: totals, topic: old}
`

const (
	chartRows    = 100
	chartViewers = 50
	commitEvery  = 100 * time.Millisecond
	// agedCity is in the transaction that is repeated for a day.
	agedCity = "city-of-the-day"
)

// chartQueries are those of a dashboard.
var chartQueries = []string{"order=n+desc", "compute=n:sum(n)", "by=city&compute=n:max(n)&limit=20", "compute=cities:count()&from=-86400s"}

// charted is a node with a console. Costs are processor time, and include the queries' processes and the viewers.
type charted struct {
	fixture
	day, rounds int           // commits, and refreshes of each viewer
	pause       time.Duration // between refreshes
	web         *httptest.Server
	writer      *client.TxnProducer
	commits     int
}

// charts measures how the cost of a chart depends on its table's age, and on the number of viewers.
func charts(ctx context.Context, b *fixture) error {
	if b.twin != nil {
		return nil
	}
	c := &charted{fixture: *b, day: int(24 * time.Hour / commitEvery), rounds: 6, pause: 5 * time.Second}
	if b.quick {
		c.day, c.rounds = 1000, 1
		c.pause = 10 * time.Millisecond
	}
	if err := c.withNode(ctx, c.fill); err != nil {
		return err
	}
	if err := c.age(); err != nil {
		return err
	}
	return c.withNode(ctx, c.measureAge, c.measureBurst, c.measureViewers)
}

// withNode starts the node and its console for some steps.
func (c *charted) withNode(ctx context.Context, steps ...func(context.Context) error) error {
	node, err := log.Open(ctx, log.Options{DataDir: c.data + "/charts", Sync: "os"})
	if err != nil {
		return err
	}
	defer node.Close(context.Background())
	c.session = node.Session(log.SessionOptions{})
	c.client = client.New(c.session, client.Options{})
	pages := console.New(console.Options{Queries: console.Queries{Slots: 2, Dir: c.data, Timeout: 10 * time.Minute}})
	pages.SetLog(console.Log{Cluster: c.session, Anonymous: true})
	c.web = httptest.NewServer(pages)
	defer c.web.Close()
	defer pages.Close()
	c.web.Client().Transport.(*http.Transport).MaxIdleConnsPerHost = chartViewers // each browser keeps its connection
	c.writer = c.client.NewTxnProducer(client.TxnOptions{TransactionalID: "bench"})
	defer c.writer.Close()
	if err := c.writer.Init(ctx); err != nil {
		return err
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// fill lets a pipeline write the tables and describe them.
func (c *charted) fill(ctx context.Context) (err error) {
	for _, topic := range []string{"orders", "new", "old"} {
		err = errors.Join(err, c.client.EnsureTopics(ctx, client.TopicSpec{Name: topic, Partitions: 1, Configs: map[string]string{"cleanup.policy": "compact"}}))
	}
	for i := range chartRows - 1 {
		err = errors.Join(err, c.commit(ctx, "orders", fmt.Sprint("city-", i)))
	}
	if err != nil {
		return err
	}
	p, closer, err := c.open(chartsYAML, exactlyOnce, "")
	if err != nil {
		return err
	}
	return errors.Join(p.Run(ctx), closer(), c.commit(ctx, "old", agedCity))
}

// commit writes a city's row in a transaction.
func (c *charted) commit(ctx context.Context, topic, city string) error {
	c.commits++
	err := c.writer.Append(topic, 0, time.Now().UnixMilli(), []byte(city), fmt.Appendf(nil, `{"city":%q,"n":%d}`, city, c.commits))
	return errors.Join(err, c.writer.Flush(ctx), c.writer.End(ctx, true), c.writer.AwaitVisible(ctx))
}

// age appends a day of commits to the segment of the topic old, since making them would take minutes.
func (c *charted) age() error {
	paths, _ := filepath.Glob(c.data + "/charts/topics/*/0/*.log")
	for _, path := range paths {
		if segment, _ := os.ReadFile(path); bytes.Contains(segment, []byte(agedCity)) {
			f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
			if err != nil {
				return err
			}
			return errors.Join(repeatLastCommit(f, segment, c.day), f.Close())
		}
	}
	return errors.New("found no segment of the topic old")
}

// repeatLastCommit writes what compaction leaves of a day's commits: all markers, and the records of the last hour.
func repeatLastCommit(to io.Writer, segment []byte, commits int) (err error) {
	var row, marker []byte
	for len(segment) > 0 {
		row = marker
		if marker, segment, err = record.Split(segment); err != nil {
			return err
		}
	}
	last, err := record.ParseHeader(marker)
	out := bufio.NewWriter(to)
	for i := range commits {
		record.SetBaseOffset(row, last.BaseOffset+int64(2*i+1))
		record.SetBaseOffset(marker, last.BaseOffset+int64(2*i+2))
		if i >= commits/24*23 {
			_, _ = out.Write(row) // Flush has the error
		}
		_, _ = out.Write(marker)
	}
	return errors.Join(err, out.Flush())
}

// measureAge asks for a chart of each table in turns.
func (c *charted) measureAge(ctx context.Context) error {
	aged := client.TopicPartition{Topic: "old"}
	if ends, err := c.client.ListOffsets(ctx, client.LastStable, aged); ends[aged] < int64(2*c.day) {
		return errors.Join(err, errors.New("the node has not taken the day of commits"))
	}
	costs := map[string][]float64{}
	for range 3*c.pairs + 1 {
		for _, table := range []string{"new", "old"} {
			ms, err := c.askAtOnce(ctx, table, 1)
			if err != nil {
				return err
			}
			costs[table] = append(costs[table], ms)
		}
	}
	fresh := median(costs["new"][1:])
	c.note(fresh, "ms for a chart of a new table")
	c.note(costs["old"][0]/fresh, "times that after a day of commits, for the query that loads the table")
	c.note(median(costs["old"][1:])/fresh, "times that after a day of commits")
	return nil
}

func (c *charted) measureBurst(ctx context.Context) error {
	var ratios []float64
	for range c.pairs {
		one, err := c.askAtOnce(ctx, "old", 1)
		if err != nil {
			return err
		}
		all, err := c.askAtOnce(ctx, "old", chartViewers)
		if err != nil {
			return err
		}
		ratios = append(ratios, all/one)
	}
	c.note(median(ratios), "times one query for 50 equal ones at once")
	return nil
}

// askAtOnce changes a table, so that no earlier answer fits, and returns the cost of equal queries.
func (c *charted) askAtOnce(ctx context.Context, table string, viewers int) (ms float64, err error) {
	if err := c.commit(ctx, table, agedCity); err != nil {
		return 0, err
	}
	want := fmt.Sprintf(`"n":%d}`, c.commits)
	return costOfViewers(viewers, func(int) error {
		return c.get(ctx, "query?source=charts:"+table+"&"+chartQueries[0], "no-cache", want)
	})
}

// measureViewers refreshes dashboards as the page does, at evenly spread times, while the table keeps changing.
func (c *charted) measureViewers(ctx context.Context) error {
	viewing, stop := context.WithCancel(ctx)
	var committing sync.WaitGroup
	var commitErr error
	committing.Go(func() {
		for commitErr == nil && wait.For(viewing, commitEvery) == nil {
			commitErr = c.commit(ctx, "old", agedCity)
		}
	})
	view := func(viewer int) (err error) {
		pause := c.pause * time.Duration(viewer) / chartViewers
		for range c.rounds {
			err = errors.Join(err, wait.For(ctx, pause), c.get(ctx, "pipelines/charts/outputs", "no-cache", "sinks"))
			for _, query := range chartQueries {
				err = errors.Join(err, c.get(ctx, "query?source=charts:old&"+query, "max-age=5", "rows"))
			}
			pause = c.pause
		}
		return err
	}
	one, oneErr := costOfViewers(1, view)
	all, allErr := costOfViewers(chartViewers, view)
	stop()
	committing.Wait()
	c.note(one/float64(c.rounds), "ms for a refresh of four charts, and the commits meanwhile")
	c.note(all/one, "times that for 50 viewers")
	return errors.Join(oneErr, allErr, commitErr)
}

// get fails unless the response is a success that contains want.
func (c *charted) get(ctx context.Context, path, cacheControl, want string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.web.URL+"/v1/"+path, nil)
	if err != nil {
		return err
	}
	req.Header.Set("Cache-Control", cacheControl)
	resp, err := c.web.Client().Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && (resp.StatusCode != http.StatusOK || !bytes.Contains(body, []byte(want))) {
		return fmt.Errorf("%s: want %s, got %s: %.300s", path, want, resp.Status, body)
	}
	return err
}

func (c *charted) note(value float64, what string) {
	c.report.Figures = append(c.report.Figures, figure{c.scenario, what, value})
}

// costOfViewers runs view for each viewer at once.
func costOfViewers(viewers int, view func(viewer int) error) (ms float64, err error) {
	before := cpuTimeWithChildren()
	errs := make([]error, viewers)
	var viewing sync.WaitGroup
	for i := range viewers {
		viewing.Go(func() { errs[i] = view(i) })
	}
	viewing.Wait()
	return (cpuTimeWithChildren() - before).Seconds() * 1000, errors.Join(errs...)
}

func cpuTimeWithChildren() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_CHILDREN, &u) // fails only for other arguments
	return cpuTime() + time.Duration(u.Utime.Nano()+u.Stime.Nano()) + processes.Time(processes.Children(os.Getpid())...)
}
