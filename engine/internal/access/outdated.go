package access

import "fmt"

// OutdatedReadDenied returns the error of a pipeline that may not read the topics which name the outdated records of its input.
func (a Needs) OutdatedReadDenied(input string, topics []string) *RightsMissing {
	e := &RightsMissing{Pipeline: a.Pipeline, Principal: a.Principal}
	e.Cause = fmt.Errorf("a rewind has outdated records of topic %s, and the pipeline must find out which, or it would count rows twice", input)
	for _, topic := range topics {
		e.permissions = append(e.permissions, permission{"read", "topic", topic})
	}
	return e
}

// OutdatedWriteDenied returns the error of a caller who may not write the topic that names outdated records after the pipeline's deletion.
func (a Needs) OutdatedWriteDenied(topic string, cause error) *RightsMissing {
	return &RightsMissing{Pipeline: a.Pipeline, Principal: a.Principal, Action: "deleting", Cause: cause, permissions: []permission{{"create,write", "topic", topic}}}
}
