package engine

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

const oneWeek = 7 * 24 * time.Hour

var (
	// The live events begin shortly before a Monday, so that a week ends during them.
	liveStart = time.Date(2026, time.January, 4, 23, 48, 0, 0, time.UTC)
	liveEnd   = liveStart.Add(time.Duration(len(liveMinutes[0])) * time.Minute)

	recipeShops = []string{"north", "south", "west"}
	// liveMinutes has each shop's minutes: ok (.), failing (F) or silent.
	liveMinutes = []string{
		".FFFFFF...    ..",
		"..  ......    F.",
		"F....F ..F     .",
	}
)

// recipe is what a block of the guide's recipes must write.
type recipe struct {
	columns string
	answer  func(events []shopEvent, now time.Time) []string
	waits   bool // for the watermark, so its answer is known only when the topic is quiet
	stream  bool
}

// recipes are named by their topics.
var recipes = map[string]recipe{
	"funnel":    {columns: "shop viewed carted ordered", answer: funnelAnswer, waits: true},
	"retention": {columns: "cohort week users percent", answer: retentionAnswer},
	"shares":    {columns: "shop revenue percent", answer: sharesAnswer},
	"weekly":    {columns: "shop week revenue last_week percent", answer: weeklyAnswer},
	"recent":    {columns: "shop orders revenue", answer: recentAnswer},
	"alerts":    {columns: "shop window_start before status", answer: alertsAnswer, waits: true, stream: true},
}

// TestRecipes runs the blocks of the page as they stand, at default settings.
func TestRecipes(t *testing.T) {
	page, err := os.ReadFile("../docs/guide/recipes.md")
	noError(t, err)
	events, _, _ := strings.Cut(string(page), "## Recipes for time series")
	blocks := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(events, -1)
	if len(blocks) != 1+len(recipes) {
		t.Fatalf("the page has %d blocks, want the source and %d recipes", len(blocks), len(recipes))
	}
	feeds := map[string]func(*recipeRun, []shopEvent){"at once": (*recipeRun).atOnce, "trickle": (*recipeRun).asTrickle}
	for _, block := range blocks[1:] {
		file := blocks[0][1] + block[1]
		g, err := dsl.Parse("recipes.md", []byte(file), dsl.Catalog{})
		noError(t, err)
		if warnings := dsl.Lint(g); len(warnings) > 0 {
			t.Errorf("%v\n%s", warnings, file)
		}
		topic := regexp.MustCompile(`topic: (\w+)`).FindStringSubmatch(block[1])[1]
		for seed := range testseed.Explore(1) {
			for name, feed := range feeds {
				t.Run(fmt.Sprintf("%s/%s/seed=%d", topic, name, seed), func(t *testing.T) {
					if name == "trickle" && topic != "alerts" {
						testseed.Slow(t)
					}
					withClockAt(t, vfstest.NewMem(), liveStart.Sub(virtualStart)-time.Minute, func(s *site) {
						// Each shop has a partition, and one partition stays empty.
						s.must(s.client.EnsureTopics(s.t.Context(), client.TopicSpec{Name: "events", Partitions: 4}))
						s.tune = func(o *Options) { o.Graph.Options = g.Options }
						r := &recipeRun{site: s, recipe: recipes[topic], file: file, topic: topic}
						feed(r, shopEvents(rand.New(rand.NewPCG(seed, 0)), r.waits))
					})
				})
			}
		}
	}
}

type recipeRun struct {
	*site
	recipe
	file, topic string
	sent        []shopEvent
}

func (r *recipeRun) atOnce(events []shopEvent) {
	time.Sleep(time.Until(liveEnd.Add(10 * time.Second)))
	r.send(events...)
	r.finish(r.start(r.file, Options{}))
}

// asTrickle sends the history in small portions, and then each live event when it is due.
func (r *recipeRun) asTrickle(events []shopEvent) {
	w := r.start(r.file, Options{Worker: "a", SessionTimeout: 6 * time.Second})
	live := slices.IndexFunc(events, func(e shopEvent) bool { return e.arrives.After(liveStart) })
	for portion := range slices.Chunk(events[:live], 1+live/40) {
		r.send(portion...)
		time.Sleep(1100 * time.Millisecond)
		if !r.waits {
			r.check()
		}
	}
	sendUntil := func(after time.Duration) {
		end := liveStart.Add(after)
		for _, e := range events[len(r.sent):] {
			if e.arrives.Before(end) {
				time.Sleep(time.Until(e.arrives))
				r.send(e)
			}
		}
		time.Sleep(time.Until(end))
	}

	// The worker is lost during two incidents, with its directory. A backlog builds up.
	sendUntil(3*time.Minute + 50*time.Second)
	r.holdUp(w)
	sendUntil(8 * time.Minute)
	options := Options{Worker: "b", StateDir: r.t.TempDir()}
	w = r.start(r.file, options)

	// Only the clock can end the week, expire orders and notice that the whole topic is silent.
	sendUntil(12*time.Minute + 50*time.Second)
	r.check()
	r.must(w.stop())
	w = r.start(r.file, options)
	sendUntil(liveEnd.Sub(liveStart) + 10*time.Second)
	r.finish(w)
}

// finish checks the answer after the three minutes that the page promises for silence.
func (r *recipeRun) finish(w *worker) {
	time.Sleep(3 * time.Minute)
	r.check()
	r.must(w.stop())
}

func (r *recipeRun) send(events ...shopEvent) {
	p := r.client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	for _, e := range events {
		value, err := json.Marshal(e)
		r.must(err)
		r.must(p.Append("events", int32(slices.Index(recipeShops, e.Shop)), time.Now().UnixMilli(), nil, value))
	}
	r.must(p.Flush(r.t.Context()))
	r.sent = append(r.sent, events...)
}

// check compares the recipe's topic with the answer for the events sent so far.
func (r *recipeRun) check() {
	r.t.Helper()
	rows := map[string]string{}
	eachRecord(r.t, r.cluster, r.topic, true, func(key, value string, deleted bool) {
		if r.stream {
			key = fmt.Sprint(len(rows))
		}
		if deleted {
			delete(rows, key)
			return
		}
		var row map[string]any
		r.must(json.Unmarshal([]byte(value), &row))
		var values []any
		for column := range strings.FieldsSeq(r.columns) {
			values = append(values, row[column])
		}
		rows[key] = answerRow(values...)
	})
	got, want := slices.Sorted(maps.Values(rows)), r.answer(r.sent, time.Now())
	slices.Sort(want)
	if !slices.Equal(got, want) {
		r.t.Fatalf("at %v, after %d events, the rows are\n%s\nwant\n%s", time.Now(), len(r.sent), got, want)
	}
}

func answerRow(values ...any) string {
	for i, v := range values {
		switch v := v.(type) {
		case float64:
			values[i] = fmt.Sprintf("%.9g", v)
		case time.Time:
			values[i] = v.Format(time.RFC3339)
		}
	}
	return fmt.Sprintln(values...)
}

type shopEvent struct {
	Shop    string    `json:"shop"`
	User    string    `json:"user"`
	Kind    string    `json:"kind"`
	Amount  int       `json:"amount,omitempty"`
	At      time.Time `json:"at"`
	arrives time.Time
}

// week returns the event's Monday. Go's zero time is a Monday too.
func (e shopEvent) week() time.Time { return e.At.Truncate(oneWeek) }

// shopEvents returns seven weeks of history and liveMinutes, in the order of arrival. Events are delayed by less than
// out_of_order. Unless punctual is set, some of the history is delayed by weeks.
func shopEvents(rng *rand.Rand, punctual bool) (events []shopEvent) {
	steps := []string{"view", "cart", "order"}
	add := func(shop string, user int, kind string, at time.Time) {
		e := shopEvent{Shop: shop, User: fmt.Sprint("u", user), Kind: kind, At: at}
		e.arrives = at.Add(time.Duration(1+rng.IntN(9000)) * time.Millisecond)
		if !punctual && at.Before(liveStart) && rng.IntN(10) == 0 {
			e.arrives = liveStart.Add(time.Duration(rng.IntN(500)) * time.Second)
		}
		if kind == "order" {
			e.Amount = 1 + rng.IntN(99)
		}
		events = append(events, e)
	}
	pauses := []time.Duration{0, time.Second, 2 * time.Second, 20 * time.Minute, time.Hour, time.Hour + time.Second}
	for _, weeksAgo := range []time.Duration{7, 6, 3, 1} {
		for range 25 {
			shop, user := recipeShops[rng.IntN(3)], rng.IntN(50)
			at := liveStart.Add(-weeksAgo*oneWeek + time.Duration(1+rng.IntN(150))*time.Hour)
			for _, kind := range steps {
				if rng.IntN(4) == 0 {
					kind = steps[rng.IntN(3)]
				}
				add(shop, user, kind, at)
				at = at.Add(pauses[rng.IntN(len(pauses))])
			}
		}
	}
	for i, shop := range recipeShops {
		for minute, status := range liveMinutes[i] {
			start := liveStart.Add(time.Duration(minute) * time.Minute)
			add(shop, 0, "order", start.Add(5*time.Minute-oneWeek)) // leaves the last seven days meanwhile
			if status == ' ' {
				continue
			}
			kinds := []string{steps[rng.IntN(3)], steps[rng.IntN(3)], "error", "error"}
			if status == 'F' {
				kinds = append(kinds, "error")
			}
			for _, kind := range kinds {
				second := []time.Duration{0, 1, 30, 58, 59}[rng.IntN(5)]
				add(shop, 45+rng.IntN(10), kind, start.Add(second*time.Second))
			}
		}
	}
	slices.SortStableFunc(events, func(a, b shopEvent) int { return a.arrives.Compare(b.arrives) })
	return events
}

func funnelAnswer(events []shopEvent, _ time.Time) (rows []string) {
	for _, shop := range recipeShops {
		row := []any{shop}
		var previous []shopEvent
		for _, kind := range []string{"view", "cart", "order"} {
			var reached []shopEvent
			users := map[string]bool{}
			for _, e := range events {
				leadsHere := func(p shopEvent) bool { return p.User == e.User && !p.At.After(e.At) && e.At.Sub(p.At) <= time.Hour }
				if e.Shop == shop && e.Kind == kind && (kind == "view" || slices.ContainsFunc(previous, leadsHere)) {
					reached = append(reached, e)
					users[e.User] = true
				}
			}
			row = append(row, len(users))
			previous = reached
		}
		rows = append(rows, answerRow(row...))
	}
	return rows
}

func retentionAnswer(events []shopEvent, _ time.Time) (rows []string) {
	active := map[string][]time.Time{}
	for _, e := range events {
		active[e.User] = append(active[e.User], e.week())
	}
	type cell struct{ cohort, week time.Time }
	users := map[cell]int{}
	for _, weeks := range active {
		slices.SortFunc(weeks, time.Time.Compare)
		for _, week := range slices.Compact(weeks) {
			users[cell{weeks[0], week}]++
		}
	}
	for c, n := range users {
		rows = append(rows, answerRow(c.cohort, c.week, n, float64(100*n)/float64(users[cell{c.cohort, c.cohort}])))
	}
	return rows
}

// ordersWhere counts and sums the orders that match.
func ordersWhere(events []shopEvent, match func(shopEvent) bool) (orders, revenue int) {
	for _, e := range events {
		if e.Kind == "order" && match(e) {
			orders++
			revenue += e.Amount
		}
	}
	return orders, revenue
}

func sharesAnswer(events []shopEvent, _ time.Time) (rows []string) {
	_, total := ordersWhere(events, func(shopEvent) bool { return true })
	for _, shop := range recipeShops {
		orders, revenue := ordersWhere(events, func(e shopEvent) bool { return e.Shop == shop })
		if orders > 0 {
			rows = append(rows, answerRow(shop, revenue, float64(100*revenue)/float64(total)))
		}
	}
	return rows
}

func weeklyAnswer(events []shopEvent, now time.Time) (rows []string) {
	for _, shop := range recipeShops {
		last := 0
		for week := liveStart.Truncate(oneWeek).Add(-8 * oneWeek); week.Before(now); week = week.Add(oneWeek) {
			_, revenue := ordersWhere(events, func(e shopEvent) bool { return e.Shop == shop && e.week().Equal(week) })
			switch {
			case last > 0:
				rows = append(rows, answerRow(shop, week, revenue, last, float64(100*(revenue-last))/float64(last)))
			case revenue > 0:
				rows = append(rows, answerRow(shop, week, revenue, 0, nil))
			}
			last = revenue
		}
	}
	return rows
}

func recentAnswer(events []shopEvent, now time.Time) (rows []string) {
	for _, shop := range recipeShops {
		orders, revenue := ordersWhere(events, func(e shopEvent) bool { return e.Shop == shop && now.Sub(e.At) < oneWeek })
		if orders > 0 {
			rows = append(rows, answerRow(shop, orders, revenue))
		}
	}
	return rows
}

func alertsAnswer(events []shopEvent, now time.Time) (rows []string) {
	for _, shop := range recipeShops {
		statuses, failures := map[time.Time]string{}, map[time.Time]int{}
		for _, e := range events {
			if e.Shop != shop {
				continue
			}
			minute := e.At.Truncate(time.Minute)
			if e.Kind == "error" {
				failures[minute]++
			}
			statuses[minute] = "ok"
			if failures[minute] >= 3 {
				statuses[minute] = "failing"
			}
		}
		before := "ok"
		first := slices.MinFunc(slices.Collect(maps.Keys(statuses)), time.Time.Compare)
		for minute := first; minute.Before(now); minute = minute.Add(time.Minute) {
			status := cmp.Or(statuses[minute], "silent")
			if status != before {
				rows = append(rows, answerRow(shop, minute, before, status))
			}
			before = status
		}
	}
	return rows
}
