package monitor

import "slices"

// AddMatchedTopics remembers topics that a pattern has matched, before any of their rows is read.
func (p *Progress) AddMatchedTopics(topics []string) {
	for _, topic := range topics {
		p.Shard(0).matched.LoadOrStore(topic, nil)
	}
}

// MatchedTopics returns, sorted, all topics that AddMatchedTopics has been given in any shard of this worker.
func (p *Progress) MatchedTopics() (topics []string) {
	for topic := range p.Shard(0).matched.Range {
		topics = append(topics, topic.(string))
	}
	slices.Sort(topics)
	return topics
}
