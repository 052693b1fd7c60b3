package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"
)

// consoleToken logs in to a console on loopback that lives for one job.
const consoleToken = "only-for-the-benchmark"

// lookUp asks for bidders all over the crowd, one after the other, and notes how long the answers take.
func (j *stateJob) lookUp(ctx context.Context) error {
	if j.side == flink {
		return nil
	}
	var took []time.Duration
	for i := range 100 {
		began := time.Now()
		if err := j.get(ctx, i*(j.lab.keys/100)); err != nil {
			return err
		}
		took = append(took, time.Since(began))
	}
	j.note("slowest of 100 look-ups under load", milliseconds, float64(slices.Max(took))/float64(time.Millisecond))
	return nil
}

func (j *stateJob) get(ctx context.Context, bidder int) error {
	url := fmt.Sprintf("http://%s/v1/pipelines/%s/tables/totals/%d", j.console, j.id, uint64(bidder)*scatter&idMask)
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+consoleToken)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("look up bidder %d: %s: %s", bidder, resp.Status, body)
	}
	return err
}
