package clusterapi

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Problem is one thing that is wrong with a cluster.
type Problem struct {
	Kind ProblemKind
	Node int32 // that it is about; 0 if none
	Text string
	// Since is when it began at the latest; zero if that is unknown.
	Since time.Time
}

// ProblemKind tells problems apart that need different remedies.
type ProblemKind string

// The kinds of problem.
const (
	NodeDown        ProblemKind = "node_down"
	NodeUnreachable ProblemKind = "node_unreachable"
	NodeChanging    ProblemKind = "node_changing" // joins, starts or stops
	NodeFault       ProblemKind = "node_fault"
	LinkCut         ProblemKind = "link_cut"
	Damage          ProblemKind = "damage"
	NoController    ProblemKind = "no_controller"
	QuorumChanging  ProblemKind = "quorum_changing"
	Offline         ProblemKind = "offline"
	UnderReplicated ProblemKind = "under_replicated"
	UnderMinISR     ProblemKind = "under_min_isr"
	TierFault       ProblemKind = "tier_fault"
	DiskFilling     ProblemKind = "disk_filling"
	BackupOverdue   ProblemKind = "backup_overdue"
	BackupFaulty    ProblemKind = "backup_fault"
)

// Problems returns the texts of Diagnose.
func (s *Status) Problems() []string { return textsOf(s.Diagnose()) }

// Obstacles returns the Problems except those of the tier, of filling disks and of backups, which hold up no restart or move.
func (s *Status) Obstacles() []string { return textsOf(s.diagnoseReplication()) }

func textsOf(problems []Problem) (texts []string) {
	for _, p := range problems {
		texts = append(texts, p.Text)
	}
	return texts
}

// Diagnose lists what is wrong with a cluster, causes before their effects, except that a lost
// majority comes first. If there is nothing, every node is ready and every replica in sync.
func (s *Status) Diagnose() []Problem {
	all := s.diagnoseReplication()
	for _, n := range s.Nodes {
		for _, text := range n.Tier.texts() {
			all = append(all, Problem{Kind: TierFault, Node: n.ID, Text: fmt.Sprintf("node %d: %s", n.ID, text)})
		}
		if n.Filling != nil {
			all = append(all, Problem{Kind: DiskFilling, Node: n.ID, Text: fmt.Sprintf("node %d: %s", n.ID, n.Filling)})
		}
	}
	return append(all, s.diagnoseBackup()...)
}

func (s *Status) diagnoseReplication() []Problem {
	var all []Problem
	add := func(kind ProblemKind, format string, args ...any) {
		all = append(all, Problem{Kind: kind, Text: fmt.Sprintf(format, args...)})
	}
	lasting := func(since time.Time, kind ProblemKind, format string, args ...any) {
		add(kind, format, args...)
		all[len(all)-1].Since = since
	}
	for _, c := range s.Cuts {
		all = append(all, c.problem())
	}
	for i := range s.Nodes {
		all = append(all, s.diagnoseNode(&s.Nodes[i])...)
	}
	if s.LacksMajority() { // the counts below would be those from before the outage
		reached, voters := s.CountVoters()
		return slices.Insert(all, 0, Problem{Kind: NoController, Text: fmt.Sprintf(
			"writes with acks=all, commits and pipelines stop: node %d reaches only %d of %d voters", s.From, reached, voters)})
	}
	if s.Controller < 0 {
		add(NoController, "%s", s.WhyNoController())
	}
	for _, id := range s.RetiredVoters {
		add(QuorumChanging, "the metadata quorum still counts on node %d", id)
	}
	r := s.Replication
	if r.Offline > 0 {
		lasting(r.OfflineSince, Offline, "%s no leader", partitionsHave(r.Offline))
	}
	for _, f := range r.Shortfalls {
		lasting(r.UnderReplicatedSince, UnderReplicated, "%s %d of %d replicas in sync", partitionsHave(f.Partitions), f.InSync, f.Replicas)
	}
	if r.UnderMinISR > 0 {
		lasting(r.UnderMinISRSince, UnderMinISR, "%s too few in-sync replicas for acks=all", partitionsHave(r.UnderMinISR))
	}
	if len(all) == 0 && s.lacksVoters() {
		add(QuorumChanging, "the metadata quorum has not grown to its full size yet")
	}
	return all
}

func (s *Status) diagnoseNode(n *Node) []Problem {
	var all []Problem
	add := func(kind ProblemKind, since time.Time, format string, args ...any) {
		all = append(all, Problem{kind, n.ID, fmt.Sprintf(format, args...), since})
	}
	switch n.State {
	case Up:
	case CutOff:
		add(LinkCut, n.Since, "node %d is cut off from the controller", n.ID)
	case Down:
		add(NodeDown, n.Since, "node %d is down (%s)", n.ID, cmp.Or(n.Address, "no address"))
	case Unreachable:
		add(NodeUnreachable, n.Since, "node %d does not answer at %s, as seen from node %d", n.ID, n.Address, s.From)
	case Joining:
		add(NodeChanging, time.Time{}, "node %d has not finished joining", n.ID)
	default:
		add(NodeChanging, n.Since, "node %d is %s", n.ID, n.State)
	}
	if n.DamagedReplicas > 0 {
		add(Damage, n.DamagedSince, "node %d has damaged records that no replica has repaired: its log messages say which and why", n.ID)
	}
	for _, fault := range n.Faults {
		add(NodeFault, time.Time{}, "node %d: %s", n.ID, fault)
	}
	return all
}

func (c Cut) problem() Problem {
	text := fmt.Sprintf("node %d cannot reach node %d", c.From, c.To)
	if c.Via != 0 {
		text += fmt.Sprintf(" except through node %d", c.Via)
	}
	return Problem{Kind: LinkCut, Node: c.From, Text: text, Since: c.Since}
}

// lacksVoters reports whether the quorum is still smaller than the nodes allow.
func (s *Status) lacksVoters() bool {
	_, voters := s.CountVoters()
	staying := 0
	for _, n := range s.Nodes {
		if n.Stays() {
			staying++
		}
	}
	return staying >= 3 && voters < 3 || staying >= 5 && voters < 5
}

// LacksMajority reports whether From reaches too few voters to elect a controller. Nobody then
// records who leads or is in sync, so Replication and the nodes' counts are out of date.
func (s *Status) LacksMajority() bool {
	reached, voters := s.CountVoters()
	return s.Controller < 0 && 2*reached <= voters
}

// WhyNoController explains why a cluster accepts no changes.
func (s *Status) WhyNoController() string {
	reached, voters := s.CountVoters()
	if 2*reached > voters {
		return "no controller answers, although a majority of the voters does: if this lasts, see their logs"
	}
	return fmt.Sprintf("node %d reaches %d of %d voters, and so no controller: start the others, "+
		"or add them to --brokers if they run", s.From, reached, voters)
}

// CountVoters returns how many voters answer, and how many exist.
func (s *Status) CountVoters() (reached, voters int) {
	for _, n := range s.Nodes {
		if n.Voter {
			voters++
			if n.Answers() {
				reached++
			}
		}
	}
	return reached, voters
}

func partitionsHave(n int) string {
	if n == 1 {
		return "1 partition has"
	}
	return fmt.Sprintf("%d partitions have", n)
}
