package clusterapi

import "fmt"

// Problems lists what is wrong with a cluster, causes before their effects. If there is
// nothing, every node is ready and every replica in sync.
func (s *Status) Problems() []string {
	var all []string
	for _, n := range s.Nodes {
		switch n.State {
		case Up:
		case Unreachable:
			all = append(all, fmt.Sprintf("node %d does not answer node %d at %s", n.ID, s.From, n.Address))
		case Joining:
			all = append(all, fmt.Sprintf("node %d has not finished joining", n.ID))
		default:
			all = append(all, fmt.Sprintf("node %d is %s", n.ID, n.State))
		}
		for _, fault := range n.Faults {
			all = append(all, fmt.Sprintf("node %d: %s", n.ID, fault))
		}
	}
	if s.Controller < 0 {
		all = append(all, s.WhyNoController())
	}
	for _, id := range s.RetiredVoters {
		all = append(all, fmt.Sprintf("the metadata quorum still counts on node %d", id))
	}
	r := s.Replication
	if r.Offline > 0 {
		all = append(all, partitionsHave(r.Offline)+" no leader")
	}
	for _, f := range r.Shortfalls {
		all = append(all, fmt.Sprintf("%s %d of %d replicas in sync", partitionsHave(f.Partitions), f.InSync, f.Replicas))
	}
	if r.UnderMinISR > 0 {
		all = append(all, partitionsHave(r.UnderMinISR)+" too few in-sync replicas for acks=all")
	}
	if len(all) == 0 && s.lacksVoters() {
		all = append(all, "the metadata quorum has not grown to its full size yet")
	}
	return all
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
