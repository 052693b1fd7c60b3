package meta

// Restored returns the image with which a backup continues on one new node. That node leads every
// partition, and each grows back to its former replicas once enough nodes have joined.
func (im *Image) Restored(node Replica) (*Image, error) {
	records := []Record{&Broker{NodeID: node.NodeID, Directory: node.Directory, PreviousEpoch: -1, Features: SupportedFeatures()}}
	for _, r := range im.Records() {
		switch r := r.(type) {
		case *Broker, *Node, *NodeRemoval, *Recovery: // of the lost nodes, whose ids new ones will have
		case *Config:
			if r.Resource != ResourceBroker || r.NodeID == clusterNode {
				records = append(records, r)
			}
		case *Partition:
			records = append(records, r.restored(node))
		default:
			records = append(records, r)
		}
	}
	return NewImage().Apply(im.Index()+skippedIndexes, records)
}

func (r *Partition) restored(node Replica) *Partition {
	return growing(&Partition{
		Topic: r.Topic, Index: r.Index, Replicas: []Replica{node}, ISR: []int32{node.NodeID}, Leader: node.NodeID, LastKnownLeader: -1,
		LeaderEpoch: r.LeaderEpoch + 1, Epoch: r.Epoch + 1, UncleanEpoch: r.UncleanEpoch,
	}, max(len(r.wanted()), r.growsTo()))
}
