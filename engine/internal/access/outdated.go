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
