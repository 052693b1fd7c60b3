package workercmd

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/clusterctl"
	"github.com/millrace/millrace/cli/internal/term"
)

// pipelineStatus is what the text output shows of the API's pipeline.
type pipelineStatus struct {
	Name, State, Error string
	Local              bool
	Epoch              uint64
	Restore            *struct{ Done, Total int64 }
	Nodes              []struct {
		ID, Outage string
		Backlog    *int64 `json:"backlog_bytes"`
		Snapshot   *struct{ Done, Total int64 }
		Bytes      *int64  `json:"state_bytes"` // nil for a node without state
		Keys       int64   `json:"state_keys"`
		DiskBytes  int64   `json:"state_disk_bytes"`
		KeysOnDisk int64   `json:"state_keys_on_disk"`
		Misses     int64   `json:"state_misses"`
		Evictions  int64   `json:"state_evictions"`
		Stalled    float64 `json:"state_stalled_seconds"`
	}
}

func status(t *term.Terminal) *cobra.Command {
	var flags consoleFlags
	var output string
	c := &cobra.Command{
		Use:   "status PIPELINE",
		Short: "Show a pipeline's status, and its state in memory and on disk",
		Long: `Show a pipeline's status, how far a restore or snapshot has come, backlogs, and each operator's
state in memory and on disk. It needs the console's own login; a token of --admin-token-file only
reads tables.`,
		Args:              term.ExactArgs("a pipeline's name"),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(c *cobra.Command, args []string) error {
			api, err := flags.open(t, args[0])
			if err != nil {
				return err
			}
			defer api.close()
			var answer json.RawMessage
			if err := api.get(c.Context(), "", &answer); err != nil {
				return err
			}
			if output == "json" {
				return term.PrintJSON(t, answer)
			}
			var s pipelineStatus
			if err := json.Unmarshal(answer, &s); err != nil {
				return fmt.Errorf("the console sent an invalid status: %w", err)
			}
			return s.print(t)
		},
	}
	flags.add(c)
	term.OutputFlag(c, &output)
	return c
}

func (s *pipelineStatus) print(w io.Writer) error {
	line := fmt.Sprintf("%s: %s, at epoch %d", s.Name, s.State, s.Epoch)
	switch {
	case !s.Local:
		line += ", in another process, whose console shows its state"
	case s.Restore != nil:
		line += fmt.Sprintf("; %s of about %s", term.Thousands(s.Restore.Done), term.Quantity(s.Restore.Total, "changelog record"))
	case s.Error != "":
		line += "; " + s.Error
	}
	lines := []string{term.Printable(line)}
	rows := [][]string{{"OPERATOR", "MEMORY", "KEYS IN MEMORY", "DISK", "KEYS ONLY ON DISK", "MISSES", "EVICTIONS", "STALLED"}}
	for _, n := range s.Nodes {
		if n.Snapshot != nil {
			lines = append(lines, fmt.Sprintf("%s: snapshot at %s of about %s", connectorName(n.ID), term.Thousands(n.Snapshot.Done), term.Quantity(n.Snapshot.Total, "row")))
		}
		if n.Backlog != nil {
			lines = append(lines, fmt.Sprintf("%s: backlog of %s", connectorName(n.ID), clusterctl.Bytes(*n.Backlog)))
		}
		if n.Outage != "" && n.Outage != s.Error {
			lines = append(lines, term.Printable(n.Outage))
		}
		if n.Bytes != nil {
			stalled := time.Duration(n.Stalled * float64(time.Second)).Round(time.Millisecond)
			rows = append(rows, []string{
				n.ID, clusterctl.Bytes(*n.Bytes), term.Thousands(n.Keys - n.KeysOnDisk), clusterctl.Bytes(n.DiskBytes), term.Thousands(n.KeysOnDisk),
				term.Thousands(n.Misses), term.Thousands(n.Evictions), stalled.String(),
			})
		}
	}
	if _, err := fmt.Fprintln(w, strings.Join(lines, "\n")); err != nil || len(rows) == 1 {
		return err
	}
	fmt.Fprintln(w)
	return term.PrintTable(w, rows)
}

// connectorName turns the API's ID of a source or sink into the name that its outages have.
func connectorName(id string) string {
	if name, ok := strings.CutPrefix(id, "sink."); ok {
		return "sink " + name
	}
	return "source " + id
}
