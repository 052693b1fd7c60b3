//go:build unix

package nexmark

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/millrace/millrace/conformance/rig"
)

// rows counts how often each row occurs, in its normal form.
type rows map[string]int

// add writes times as Unix milliseconds, and members in order. All numbers of the queries fit a float64.
func (r rows) add(row map[string]any) {
	for name, v := range row {
		if text, ok := v.(string); ok {
			if t, err := time.Parse(time.RFC3339, text); err == nil {
				row[name] = t.UnixMilli()
			}
		}
	}
	text, _ := json.Marshal(row) // it came from JSON
	r[string(text)]++
}

func (r rows) compare(want rows) error {
	if len(want) == 0 {
		return errors.New("DuckDB has no rows, which proves nothing")
	}
	for _, side := range []rows{r, want} {
		for row := range side {
			if r[row] != want[row] {
				return fmt.Errorf("%d different rows, want %d; %d times, want %d: %s", len(r), len(want), r[row], want[row], row)
			}
		}
	}
	return nil
}

func (s *site) parse(line []byte) (row map[string]any) {
	s.must(json.Unmarshal(line, &row))
	return row
}

func (s *site) readRows(file string) rows {
	text, err := os.ReadFile(filepath.Join(s.dir, file))
	s.must(err)
	r := rows{}
	for line := range bytes.Lines(text) {
		r.add(s.parse(line))
	}
	return r
}

// results returns what a query has committed.
func (s *site) results(q int) (rows, error) {
	if q == 10 {
		return s.fileResults()
	}
	values, err := s.topicResults(q)
	r, totals := rows{}, map[any]float64{}
	for _, value := range values {
		if row := s.parse([]byte(value)); q == 12 {
			totals[row["bidder"]] += row["bids"].(float64)
		} else {
			r.add(row)
		}
	}
	for bidder, bids := range totals {
		r.add(map[string]any{"bidder": bidder, "bids": bids})
	}
	return r, err
}

func (s *site) fileResults() (rows, error) {
	err := rig.DuckDB(s.t, s.dir, `copy (select * replace (epoch_ms(dateTime) as dateTime)
		from read_parquet('files/*/*/*.parquet', hive_partitioning = true, hive_types_autocast = false)) to 'files.json'`)
	if err != nil {
		return nil, err
	}
	return s.readRows("files.json"), nil
}

// topicResults returns the values without a key, and the last of each key.
func (s *site) topicResults(q int) (values []string, err error) {
	out, said, err := rig.Millrace(s.t, "consume", fmt.Sprint("q", q), "--brokers", s.node.Brokers, "--format", `%k\t%s\n`)
	if err != nil {
		return nil, fmt.Errorf("consume: %w: %s", err, said)
	}
	latest := map[string]string{}
	for line := range strings.Lines(out) {
		switch key, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "\t"); {
		case key == "":
			values = append(values, value)
		case value == "":
			delete(latest, key)
		default:
			latest[key] = value
		}
	}
	for _, value := range latest {
		values = append(values, value)
	}
	return values, nil
}
