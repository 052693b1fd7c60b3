package access

import "fmt"

// OutdatedReadDenied returns the error of a pipeline that may not read the given topics, which list the records of its
// input that a rewind has outdated.
func (a Needs) OutdatedReadDenied(input string, topics []string) *RightsMissing {
	e := &RightsMissing{Pipeline: a.Pipeline, Principal: a.Principal}
	e.Cause = fmt.Errorf("a rewind has outdated records of topic %s, and the pipeline must find out which, or it would count rows twice", input)
	for _, topic := range topics {
		e.permissions = append(e.permissions, permission{"read", "topic", topic})
	}
	return e
}

// OutdatedWriteDenied returns the error of a caller who deletes a pipeline, but may not write the topic in which the
// list of its outdated records must be kept.
func (a Needs) OutdatedWriteDenied(topic string, cause error) *RightsMissing {
	return &RightsMissing{Pipeline: a.Pipeline, Principal: a.Principal, Action: "deleting", Cause: cause, permissions: []permission{{"create,write", "topic", topic}}}
}
