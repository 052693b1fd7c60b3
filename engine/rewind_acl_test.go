package engine

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/access"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// A caller that lacked only the group or the transactional ID stopped all workers before it was refused.
func TestRewindWithoutRightsChangesNothing(t *testing.T) {
	const create = "millrace acl create --allow User:anna --operation "
	rights := map[string]string{
		"--topic in":             "read --topic in",
		"read --topic out":       "read --topic out", // or the workers could not refresh it
		"--topic p.splits":       "read,write,describe_configs --topic p.splits",
		"--topic p.changelog":    "read,write,describe_configs --topic p.changelog",
		"p.pipeline-status":      "read,write --topic p.pipeline-status",
		"read --group p":         "read --group p",
		"--transactional-id p/0": "write --transactional-id p/0",
	}
	for named, lacking := range rights {
		t.Run(named, func(t *testing.T) {
			if strings.Contains(lacking, "--topic") && named != "--topic in" {
				testseed.Slow(t)
			}
			t.Parallel()
			admin, anna := guarded(t)
			c := client.New(admin, client.Options{})
			noError(t, c.EnsureTopics(t.Context(), client.TopicSpec{Name: "in", Partitions: 1}))
			s := &site{t: t, cluster: admin, client: c}
			options := func(as client.Cluster) Options {
				g, err := dsl.Parse("p.yaml", []byte(totalsFile), dsl.Catalog{Connectors: s.verbs})
				noError(t, err)
				return Options{Graph: g, Cluster: as, StateDir: t.TempDir(), Principal: "User:anna", Logger: slog.New(slog.DiscardHandler)}
			}
			ends := func() map[client.TopicPartition]int64 {
				all, err := c.ListOffsets(t.Context(), client.HighWatermark,
					client.TopicPartition{Topic: "p.splits"}, client.TopicPartition{Topic: "p.changelog"}, client.TopicPartition{Topic: "p.pipeline-status"})
				noError(t, err)
				return all
			}
			(&letterSite{site: s}).write("in", `{"v":1}`)
			commitARow(s, options(admin))

			grant(t, admin, []string{create + "write --topic out", create + "describe --group p"})
			for _, right := range rights {
				if right != lacking {
					grant(t, admin, []string{create + right})
				}
			}
			before := ends()
			err := Rewind(t.Context(), options(anna), time.Time{}, PauseInfo{})
			missing, ok := errors.AsType[*access.RightsMissing](err)
			if !ok || !strings.Contains(err.Error(), named) {
				t.Fatalf("the rewind has returned %v", err)
			}
			if after := ends(); !maps.Equal(before, after) {
				t.Errorf("the topics ended at %v, and now at %v", before, after)
			}
			grant(t, admin, missing.Commands())
			noError(t, Rewind(t.Context(), options(anna), time.Time{}, PauseInfo{}))
		})
	}
}

// commitARow runs a pipeline until it has committed a row.
func commitARow(s *site, o Options) {
	p, err := open(o)
	s.must(err)
	ctx, stop := context.WithCancel(s.t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- p.Run(ctx) }()
	testwait.Until(s.t, "a row", func() bool { return p.Stats().RowsIn > 0 })
	stop()
	s.must(errors.Join(<-ended, p.Close()))
}

// An edit that deletes a topic's stale keys committed first, and then retried for ever without naming the ACL.
func TestARefreshNamesTheRightToReadItsTopic(t *testing.T) {
	t.Parallel()
	admin, anna := guarded(t)
	s := &site{t: t, cluster: admin, client: client.New(admin, client.Options{})}
	s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "in", Partitions: 1}))
	options := func(file string, as client.Cluster) Options {
		g, err := dsl.Parse("p.yaml", []byte(file), dsl.Catalog{})
		s.must(err)
		return Options{Graph: g, Cluster: as, StateDir: t.TempDir(), Principal: "User:anna", Logger: slog.New(slog.DiscardHandler), State: &StatePolicy{Rebuild: []string{AllOperators}}}
	}
	s.add(1)
	commitARow(s, options(totalsFile, admin))
	const create = "millrace acl create --allow User:anna --operation "
	grant(t, admin, []string{create + "read --topic in", create + "write --topic out", create + "read --group p", create + "write --transactional-id p/0",
		create + "read,write,describe_configs --topic p.splits --topic p.changelog --topic p.pipeline-status"})
	edited := strings.Replace(totalsFile, "sum(v)", "sum(v * 10)", 1)
	p, err := open(options(edited, anna))
	s.must(err)
	err = errors.Join(p.Run(t.Context()), p.Close())
	missing, ok := errors.AsType[*access.RightsMissing](err)
	if !ok || !strings.Contains(err.Error(), "read --topic out") {
		t.Fatalf("the run has returned %v", err)
	}
	grant(t, admin, missing.Commands())
	s.add(2)
	commitARow(s, options(edited, anna))
	if rows := s.results(); rows[len(rows)-1] != `{"total":30}` {
		t.Errorf("the results are %v", rows)
	}
}
