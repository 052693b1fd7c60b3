//go:build linux

package age

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

const (
	ordersPerDay = 200
	items        = 40
)

// resultColumns holds the columns that are compared in each topic of results. A name also stands for its numbered forms.
var resultColumns = map[string][]string{
	"shop-days":      {"window_start", "orders", "revenue"},
	"shop-items":     {"item", "orders", "revenue"},
	"shop-best":      {"window_start", "rank", "item", "revenue"},
	"shop-peaks":     {"window_start", "revenue"},
	"logs-days":      {"window_start", "orders"},
	"reloaded-days":  {"window_start", "orders", "revenue"},
	"restarted-days": {"window_start", "orders", "revenue"},
	"reloaded-all":   {"orders", "revenue"},
	"restarted-all":  {"orders", "revenue"},
}

type order struct {
	id, item, amount int
	at               time.Time
}

type sum struct{ orders, revenue int }

func (s sum) plus(o order) sum { return sum{s.orders + 1, s.revenue + o.amount} }

// model draws the orders, and tells topics which results to expect of the pipelines in testdata.
type model struct {
	topics *topics
	random *rand.Rand
	start  time.Time

	days      []sum // with duplicates
	all       sum   // likewise
	yesterday sum
	items     map[int]sum
	charts    map[string]map[int]int // the revenue by chart and bar
}

func newModel(t *testing.T, expecting *topics) *model {
	return &model{
		topics: expecting, random: rand.New(rand.NewPCG(testseed.Get(t), 0)),
		start: time.Now().UTC().Truncate(24*time.Hour).AddDate(0, 0, -*days-1),
		items: map[int]sum{}, charts: map[string]map[int]int{"days": {}, "items": {}, "best": {}},
	}
}

func (m *model) midnight(day int) time.Time { return m.start.AddDate(0, 0, day) }

func (m *model) window(day int) string { return m.midnight(day).Format(time.RFC3339) }

// nextDay returns a day's orders. They end hours before midnight, so that an idle source closes no window early.
func (m *model) nextDay(edits int) (orders []order) {
	day := len(m.days)
	var today sum
	for i := range ordersPerDay {
		o := order{day*ordersPerDay + i, m.random.IntN(items), 1 + m.random.IntN(1000), m.midnight(day).Add(time.Duration(i+1) * 5 * time.Minute)}
		if i%20 == 19 {
			o = orders[i-1]
		}
		orders = append(orders, o)
		today, m.all = today.plus(o), m.all.plus(o)
	}
	m.days = append(m.days, today)
	if day > 0 {
		m.closeDay(day - 1)
	}
	m.shop(day, slices.Compact(slices.Clone(orders)))
	m.edit(edits, day)
	return orders
}

func (m *model) closeDay(day int) {
	m.topics.expect("logs-days", day, m.window(day), m.days[day].orders)
	m.topics.expect("shop-days", day, m.window(day), m.yesterday.orders, m.yesterday.revenue)
	m.charts["days"][0] += m.yesterday.revenue
}

func (m *model) shop(day int, distinct []order) {
	var today sum
	revenue := map[int]int{}
	for _, o := range distinct {
		today, m.items[o.item] = today.plus(o), m.items[o.item].plus(o)
		revenue[o.item] += o.amount
	}
	m.yesterday = today
	for item, total := range m.items {
		m.topics.expect("shop-items", item, item, total.orders, total.revenue)
		m.charts["items"][item] = total.revenue
	}
	ranking := slices.SortedFunc(maps.Keys(revenue), func(a, b int) int { return cmp.Or(revenue[b]-revenue[a], a-b) })
	for i, item := range ranking[:3] {
		m.topics.expect("shop-best", fmt.Sprint(day, i), m.window(day), i+1, item, revenue[item])
		m.charts["best"][i+1] += revenue[item]
	}
	m.topics.expect("shop-peaks", day, m.window(day), revenue[ranking[0]])
}

// edit expects the column of an edit from a day on. Earlier days stay as they are. The total keeps its count, and its
// new column is null, since most of its rows are gone.
func (m *model) edit(number, since int) {
	var revenue any
	if number == 0 {
		revenue = m.all.revenue
	}
	for _, pipeline := range []string{"reloaded", "restarted"} {
		for day := since; day < len(m.days); day++ {
			d := m.days[day]
			m.topics.expect(pipeline+"-days", day, m.window(day), d.orders, d.revenue+number*d.orders)
		}
		m.topics.expect(pipeline+"-all", "", m.all.orders, revenue)
	}
}
