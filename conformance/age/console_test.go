//go:build linux

package age

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/testkit/testwait"
)

const loginToken = "the-token-of-both-workers-consoles"

// viewDashboard runs the shop's charts on the server's console, until they equal the model.
func (s *site) viewDashboard() {
	var outputs struct {
		Charts []struct{ Name, Sink, Query string }
	}
	s.until(func() error {
		err := s.server.getJSON("/v1/pipelines/shop/outputs", &outputs)
		if err == nil && len(outputs.Charts) != len(s.model.charts) {
			return fmt.Errorf("the dashboard has the charts %v", outputs.Charts)
		}
		return err
	})
	for _, chart := range outputs.Charts {
		s.until(func() error {
			var answer struct {
				Rows []struct{ Item, Rank, Revenue int }
			}
			err := s.server.getJSON("/v1/query?source=shop:"+chart.Sink+"&"+chart.Query, &answer)
			got := map[int]int{}
			for _, row := range answer.Rows {
				got[row.Item+row.Rank] += row.Revenue // a chart has at most one of the two
			}
			if want := s.model.charts[chart.Name]; err == nil && !maps.Equal(got, want) {
				return fmt.Errorf("the chart %s shows %v, want %v", chart.Name, got, want)
			}
			return err
		})
	}
}

// scrape returns the metrics of a process, by name with labels.
func (s *site) scrape(p *process) map[string]float64 {
	var body []byte
	s.until(func() (err error) {
		body, err = p.get("/metrics")
		return err
	})
	metrics := map[string]float64{}
	for line := range strings.Lines(string(body)) {
		if i := strings.LastIndexByte(line, ' '); i > 0 && line[0] != '#' {
			value, err := strconv.ParseFloat(strings.TrimSpace(line[i:]), 64)
			s.must(err)
			metrics[line[:i]] = value
		}
	}
	return metrics
}

func (p *process) getJSON(path string, into any) error {
	body, err := p.get(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, into)
}

func (p *process) get(path string) ([]byte, error) {
	req, err := http.NewRequest(http.MethodGet, "http://"+p.console+path, nil)
	if err != nil {
		return nil, err
	}
	if p.name != "server" {
		req.Header.Set("Authorization", "Bearer "+loginToken)
	}
	resp, err := (&http.Client{Timeout: testwait.Limit}).Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("GET %s of %s: %s: %s", path, p.name, resp.Status, body)
	}
	return body, err
}
