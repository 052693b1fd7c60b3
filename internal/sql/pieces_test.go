package sql_test

import (
	"fmt"
	"math/big"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// A trade has a price and a quantity of eight places, and their exact product.
type trade struct {
	id, market int
	price, qty string
	value      *big.Rat
}

// randomTrades returns three trades for each market. Most products end in half a cent, or miss it by their last digits,
// which is where a float64 rounds the wrong way.
func randomTrades(random *rand.Rand, markets int) (trades []trade) {
	for id := range 3 * markets {
		price := big.NewRat(random.Int64N(2_000_000_000)*10-9_999_999_995, 1000)
		qty := big.NewRat(random.Int64N(500)*2+1, 1)
		if random.IntN(3) == 0 {
			price.Add(price, big.NewRat(random.Int64N(3)-1, 100_000_000))
		}
		if random.IntN(5) == 0 {
			qty.Add(qty, big.NewRat(random.Int64N(100_000_000), 100_000_000))
		}
		trades = append(trades, trade{id, id / 3, price.FloatString(8), qty.FloatString(8), new(big.Rat).Mul(price, qty)})
	}
	return trades
}

func total(trades []trade) *big.Rat {
	sum := new(big.Rat)
	for _, t := range trades {
		sum.Add(sum, t.value)
	}
	return sum
}

// cents rounds to two places, and prints the result as line does.
func cents(x *big.Rat) string {
	rounded, _ := strconv.ParseFloat(x.FloatString(2), 64)
	return fmt.Sprint(rounded)
}

// round(sum(price * qty), 2) added floats, and was a cent off. So was a product that passed CASE or a subquery.
func TestWideProductsAreRoundedExactly(t *testing.T) {
	const markets = 200
	trades := randomTrades(rand.New(rand.NewPCG(testseed.Get(t), 0)), markets)
	text := "id,market,price,qty\n"
	for _, x := range trades {
		text += fmt.Sprintf("%d,%d,%s,%s\n", x.id, x.market, x.price, x.qty)
	}
	file := filepath.Join(t.TempDir(), "trades.csv")
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}

	first := func(of []trade) *big.Rat { return of[0].value }
	largest := func(of []trade) *big.Rat {
		return slices.MaxFunc(of, func(a, b trade) int { return a.value.Cmp(b.value) }).value
	}
	const values = "(SELECT id, market, price * qty AS v FROM trades)"
	for query, exact := range map[string]func(ofMarket []trade) *big.Rat{
		"SELECT market, round(sum(price * qty), 2) FROM trades GROUP BY 1":                                                                                        total,
		"SELECT market, coalesce(sum(price * qty), 0)::numeric(18, 2) FROM trades GROUP BY 1":                                                                     total,
		"SELECT DISTINCT market, round(sum(price * qty) OVER (PARTITION BY market), 2) FROM trades":                                                               total,
		"SELECT market, round(sum(v), 2) FROM (SELECT market, id, sum(price * qty) v FROM trades GROUP BY 1, 2) t GROUP BY 1":                                     total,
		"SELECT market, round(max(price * qty), 2) FROM trades GROUP BY 1":                                                                                        largest,
		"SELECT market, round(sum(price * qty) FILTER (WHERE id % 3 = 0), 2) FROM trades GROUP BY 1":                                                              first,
		"SELECT market, round(sum(CASE WHEN id % 3 = 0 THEN price * qty ELSE 0 END), 2) FROM trades GROUP BY 1":                                                   first,
		"SELECT market, round(CASE WHEN qty > 0 THEN price * qty END, 2) FROM trades WHERE id % 3 = 0":                                                            first,
		"SELECT market, round(v, 2) FROM " + values + " t WHERE id % 3 = 0":                                                                                       first,
		"WITH t AS " + values + " SELECT a.market, round(a.v + b.v + c.v, 2) FROM t a JOIN t b ON b.id = a.id + 1 JOIN t c ON c.id = a.id + 2 WHERE a.id % 3 = 0": total,
		"SELECT market, round(sum(v), 2) FROM (SELECT market, price * qty v FROM trades UNION ALL SELECT market, 0 FROM trades) t GROUP BY 1":                     total,
		"SELECT market, round(sum(price * qty) * 3 / 3, 2) FROM trades GROUP BY 1":                                                                                total,
	} {
		var want []string
		for market := range markets {
			want = append(want, fmt.Sprintf("%d|%s", market, cents(exact(trades[3*market:3*market+3]))))
		}
		slices.Sort(want)
		for _, kind := range []string{"", ", table: id"} {
			source := fmt.Sprintf("\n  trades: {file: %q, format: csv, schema: {id: int64, market: int64, price: decimal(8), qty: decimal(8)}%s}", file, kind)
			got := answer(t, source, query)
			if wrong := slices.DeleteFunc(slices.Clone(got), func(row string) bool { return slices.Contains(want, row) }); len(wrong) > 0 || len(got) != len(want) {
				t.Errorf("%s%s\ngives %d rows, with these wrong ones: %.300s", query, kind, len(got), strings.Join(wrong, " "))
			}
		}
	}

	var lines []string
	for _, query := range []string{"SELECT round(sum(price * qty), 2) FROM trades", "SELECT round(sum(price * qty), 2) FROM trades WHERE id < 0"} {
		source := fmt.Sprintf("\n  trades: {file: %q, format: csv, schema: {id: int64, price: decimal(8), qty: decimal(8)}}", file)
		lines = append(lines, answer(t, source, query)...)
	}
	if want := []string{cents(total(trades)), "NULL"}; !slices.Equal(lines, want) {
		t.Errorf("the totals of all rows and of none are %v, want %v", lines, want)
	}
}
