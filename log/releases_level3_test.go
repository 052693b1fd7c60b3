package log

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/storage/dirstore"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// belowLevel3 reports whether an archive of testdata/releases is older than tiers and share groups.
func belowLevel3(archive string) bool {
	return slices.Contains([]string{"ce40516", "01e7e26", "a2684968"}, filepath.Base(filepath.Dir(archive)))
}

// releasedTier gives nodes the tier of an archive, if it has one.
func releasedTier(t *testing.T, archive string) func(*Options) {
	if belowLevel3(archive) {
		return func(*Options) {}
	}
	store := dirstore.New(unpackRelease(t, archive), "tier")
	return func(o *Options) {
		o.Tier = store
		o.RetentionInterval = 20 * time.Millisecond
	}
}

// checkLevel3 continues the tiered topic and the share group of an archive. An older one must keep its level.
func checkLevel3(t *testing.T, archive string, n *Node, addr string) {
	if belowLevel3(archive) {
		checkNoShareGroups(t, n)
		return
	}
	continueReleasedTier(t, addr)
	continueReleasedShareGroup(t, addr)
}

// releasedHistory returns the committed records of the tiered topic.
func releasedHistory() []string {
	var want []string
	for i := 2; i < 27; i++ {
		switch i {
		case 10, 11, 13: // the aborted record, and the markers
		case 12:
			want = append(want, "12=committed")
		default:
			want = append(want, fmt.Sprintf("%d=event-%[1]d", i))
		}
	}
	return want
}

// continueReleasedTier reads the release's objects, and again once today's continue their chain.
func continueReleasedTier(t *testing.T, addr string) {
	ctx, adm := within(t), admin(t, addr)
	awaitLocalStart := func(want int64) {
		t.Helper()
		testwait.For(t, func() error {
			starts, err := adm.ListLocalLogStartOffsets(ctx, "history")
			if got := starts["history"][0]; err != nil || got.Offset != want {
				return fmt.Errorf("the local start is %+v (%v), want %d", got, err, want)
			}
			return nil
		})
	}
	want := releasedHistory()
	awaitLocalStart(24)
	expectReleased(t, addr, "history", 0, want)

	produce(t, client(t, addr), "history", "today")
	altered, err := adm.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "local.retention.ms", Value: new("1")}}, "history")
	if err != nil || altered[0].Err != nil {
		t.Fatal(altered, err)
	}
	awaitLocalStart(28)
	expectReleased(t, addr, "history", 0, append(want, "27=today"))
}

// continueReleasedShareGroup expects the unfinished records and no others, with their earlier deliveries counted.
// The delivery of offset 7 had not ended, so it does not count.
func continueReleasedShareGroup(t *testing.T, addr string) {
	ctx, cl := within(t), client(t, addr)
	describe := kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "workers", ConfigNames: []string{"share.delivery.count.limit"}},
	}}
	configs, err := describe.RequestWith(ctx, cl)
	if err != nil || len(configs.Resources[0].Configs) != 1 || *configs.Resources[0].Configs[0].Value != "8" {
		t.Errorf("the delivery limit: %+v, %v", configs, err)
	}

	produce(t, cl, "jobs", "today")
	member := client(t, addr, kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"), kgo.FetchMaxWait(20*time.Millisecond))
	defer member.Close()
	var got []string
	for !slices.Contains(got, "today x1") {
		records := member.PollFetches(ctx).Records()
		for _, r := range records {
			got = append(got, fmt.Sprintf("%s x%d", r.Value, r.DeliveryCount()))
			r.Ack(kgo.AckAccept)
		}
		if err := cmp.Or(member.FlushAcks(ctx), ctx.Err()); err != nil {
			t.Fatalf("after %q: %v", got, err)
		}
	}
	if want := []string{"job-2 x2", "job-4 x3", "job-7 x1", "job-9 x1", "job-10 x1", "job-11 x1", "today x1"}; !slices.Equal(got, want) {
		t.Errorf("the share group got %q, want %q", got, want)
	}
}

// The release's server takes its tier to level 4. A copy from before that adopts what it has uploaded since.
func TestReleasedTierGetsOneOwner(t *testing.T) {
	t.Parallel()
	const archive = "testdata/releases/90e5ba2f/killed.tar.gz"
	withTier := releasedTier(t, archive)
	original := openNode(t, unpackRelease(t, archive), releaseOptions, withTier)
	finalizeLevel4(t, original)
	continueReleasedTier(t, serve(t, original))

	copied := openNode(t, unpackRelease(t, archive), releaseOptions, withTier)
	awaitAhead := func(n *Node) {
		testwait.For(t, func() error {
			if fault := n.tierFaults().Store; !strings.Contains(fault, "is ahead") {
				return fmt.Errorf("the fault is %q", fault)
			}
			return nil
		})
	}
	awaitAhead(copied)
	finalizeLevel4(t, copied)
	if _, err := copied.replicas.ClaimTier(within(t), true, false); err != nil {
		t.Fatal(err)
	}
	expectReleased(t, serve(t, copied), "history", 0, append(releasedHistory(), "27=today"))
	awaitAhead(original)
}
