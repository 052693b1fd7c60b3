package access

import "slices"

// DeletionDenied returns the error of a caller who may not delete some of the pipeline's topics, or its group.
func (a Needs) DeletionDenied(topics []string) *RightsMissing {
	e := &RightsMissing{Pipeline: a.Pipeline, Principal: a.Principal, Action: "deleting"}
	for _, topic := range slices.Sorted(slices.Values(topics)) {
		e.permissions = append(e.permissions, permission{"delete", "topic", topic})
	}
	e.permissions = append(e.permissions, permission{"delete", "group", a.Pipeline})
	return e
}
