package group

// replayConsumer takes over a record of a group of the consumer protocol. Each key
// stands for itself: compaction takes a record away when a later one of the same key
// exists, so between two records that are left anything may be missing.
func (c *Core) replayConsumer(version int16, key, value []byte) (group string, err error) {
	group, of, err := decodeConsumerKey(key)
	if err != nil {
		return group, err
	}
	cg := c.replayed[group]
	if cg == nil {
		cg = newConsumerState()
		c.replayed[group] = cg
	}
	err = cg.replay(version, of, value)
	if cg.bare() {
		delete(c.replayed, group)
	}
	return group, err
}

func (cg *consumerState) replay(version int16, of string, value []byte) (err error) {
	gone := value == nil
	switch version {
	case groupEpochKey:
		cg.epoch, cg.hash = 0, 0
		if !gone {
			cg.epoch, cg.hash, err = decodeEpoch(value)
		}
	case partitionMetadataKey:
		cg.legacy = !gone
	case targetEpochKey:
		cg.targetEpoch = 0
		if !gone {
			cg.targetEpoch, err = decodeTargetEpoch(value)
		}
	case memberTargetKey:
		delete(cg.target, of)
		if !gone {
			cg.target[of], err = decodeTarget(value)
		}
	case regexKey:
		delete(cg.regexes, of)
		if !gone {
			cg.regexes[of], err = decodeRegex(value)
		}
	case memberProfileKey, memberStandingKey:
		err = cg.replayMember(version, of, value)
	}
	return err
}

// replayMember keeps a member for as long as one of its two records is there.
func (cg *consumerState) replayMember(version int16, id string, value []byte) (err error) {
	m := cg.members[id]
	if m == nil {
		if value == nil {
			return nil
		}
		m = newConsumerMember(id)
		cg.members[id] = m
	}
	switch {
	case version == memberProfileKey && value == nil:
		m.profile, m.hasProfile = profile{}, false
	case version == memberProfileKey:
		m.hasProfile = true
		m.profile, err = decodeProfile(value)
	case value == nil:
		m.standing, m.hasStanding = standing{assigned: partitions{}, revoking: partitions{}}, false
	default:
		m.hasStanding = true
		m.standing, err = decodeStanding(value)
	}
	if !m.hasProfile && !m.hasStanding {
		delete(cg.members, id)
	}
	return err
}

// finishReplay drops members and targets whose records are incomplete and rebuilds the
// indexes.
func (cg *consumerState) finishReplay() {
	for id, m := range cg.members {
		if !m.hasProfile {
			delete(cg.members, id)
		}
	}
	for id := range cg.target {
		if cg.members[id] == nil {
			delete(cg.target, id)
		}
	}
	cg.derive()
}
