package access

import "slices"

// DeletionDenied returns the error of a caller who may not delete some of the pipeline's topics or its group, or may not
// write the topics that must outlast the pipeline.
func (a Needs) DeletionDenied(deleted, written []string) *RightsMissing {
	e := &RightsMissing{Pipeline: a.Pipeline, Principal: a.Principal, Action: "deleting"}
	for _, topic := range slices.Sorted(slices.Values(deleted)) {
		e.permissions = append(e.permissions, permission{"delete", "topic", topic})
	}
	for _, topic := range written {
		e.permissions = append(e.permissions, permission{"create,write", "topic", topic})
	}
	e.permissions = append(e.permissions, permission{"delete", "group", a.Pipeline})
	return e
}
