package log

import (
	"fmt"
	"path"
	"strings"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/meta/raftlog"
	"github.com/millrace/millrace/log/internal/storage"
)

// maxListedPartitions bounds the partitions that a RecoveryPlan's text names per list.
const maxListedPartitions = 20

// RecoveryPlan describes what Recover keeps and what it may lose.
type RecoveryPlan struct {
	ClusterID string `json:"cluster_id"`
	NodeID    int32  `json:"node_id"`
	// Term and Index are those of the node's last metadata entry. Recover the survivor with the
	// highest Term, and among those the highest Index.
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
	// Uncommitted counts the entries that are not known to be committed. They are kept.
	Uncommitted int `json:"uncommitted"`
	Topics      int `json:"topics"`
	// Kept are the other nodes that remain members. Lost are barred for good.
	Kept []int32 `json:"kept,omitempty"`
	Lost []int32 `json:"lost,omitempty"`
	// Behind lists the partitions, as "topic/3", whose surviving replicas are all out of sync.
	// Gone lists those without a surviving replica.
	Behind []string `json:"behind,omitempty"`
	Gone   []string `json:"gone,omitempty"`
}

// PlanRecovery returns what Recover would do, and changes nothing.
func PlanRecovery(dir string, keep []int32) (RecoveryPlan, error) {
	return recoverQuorum(dir, raftlog.RecoverOptions{FS: vfs.OS(), Keep: keep, DryRun: true})
}

// Recover lets a cluster continue after it has lost most of its voters for good, from the
// metadata in one survivor's data directory. keep lists the other survivors, which only need
// to be started afterwards. All nodes must be stopped. It can lose acknowledged changes and
// records, and cannot be undone: show the operator PlanRecovery's result first.
func Recover(dir string, keep []int32) (RecoveryPlan, error) {
	return recoverQuorum(dir, raftlog.RecoverOptions{FS: vfs.OS(), Keep: keep})
}

func recoverQuorum(dir string, o raftlog.RecoverOptions) (RecoveryPlan, error) {
	identity, lock, err := storage.LockStopped(o.FS, dir)
	if err != nil {
		return RecoveryPlan{}, err
	}
	defer lock.Close()
	o.Dir, o.Directory = path.Join(dir, metadataDir), identity.DirectoryID
	plan, err := raftlog.Recover(o)
	if err != nil {
		return RecoveryPlan{}, fmt.Errorf("recover from %s: %w", dir, err)
	}
	return RecoveryPlan(plan), nil
}

// String returns the plan as lines of text for the operator.
func (p RecoveryPlan) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "Cluster %s continues from the metadata of node %d: %d topics, up to term %d, entry %d.\n", p.ClusterID, p.NodeID, p.Topics, p.Term, p.Index)
	b.WriteString("Later changes to topics, configs, users and ACLs are lost, and so are records that only the lost nodes had.\n")
	if p.Uncommitted > 0 {
		fmt.Fprintf(&b, "Entries that may never have been confirmed, and now take effect: %d.\n", p.Uncommitted)
	}
	if len(p.Kept) > 0 {
		fmt.Fprintf(&b, "Nodes that stay: %v. If one of them shows a higher term, or the same term and a higher entry, recover there instead.\n", p.Kept)
	}
	fmt.Fprintf(&b, "Nodes that can never return: %v.\n", p.Lost)
	listPartitions(&b, `Partitions without a surviving in-sync replica, offline until "millrace cluster elect --unclean"`, p.Behind)
	listPartitions(&b, "Partitions without any surviving replica", p.Gone)
	return b.String()
}

func listPartitions(b *strings.Builder, title string, names []string) {
	if more := len(names) - maxListedPartitions; more > 0 {
		fmt.Fprintf(b, "%s: %s and %d more.\n", title, strings.Join(names[:maxListedPartitions], ", "), more)
	} else if len(names) > 0 {
		fmt.Fprintf(b, "%s: %s.\n", title, strings.Join(names, ", "))
	}
}
