package translate

import "github.com/millrace/millrace/internal/contract/diagnosis"

// Explain returns why an expression has failed, in the terms of SQL. It returns "" if the expression's own message
// names nothing of the generated code.
func Explain(err error) string {
	switch d := diagnosis.Of(err); d.Kind {
	case diagnosis.FailedFunction:
		return d.Fact
	case diagnosis.TimeMisfit:
		return d.Fact + " the pattern"
	case diagnosis.AmbiguousTime:
		return d.Fact + " Use to_timestamp(text, pattern)"
	case diagnosis.AmbiguousDate:
		return d.Fact + " Use to_date(text, pattern)"
	case diagnosis.NumberAsTime:
		return d.Fact + "; for a number since 1970, write to_timestamp(seconds)"
	case diagnosis.TooManyElements:
		return "the group or array has too many values; use smaller ones, or a FILTER"
	}
	return ""
}
