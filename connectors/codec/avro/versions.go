package avro

import (
	"cmp"
	"slices"

	"github.com/millrace/millrace/internal/schemas/avroschema"
)

// versions holds the types that one place in a writer's schema has in other schemas.
type versions struct {
	pinned *avroschema.Type   // nil if there is no such schema or place
	all    []*avroschema.Type // in the subject's versions that have the place
}

// descend applies a step to each type. It returns nil where a type has no such part.
func (v versions) descend(step func(*avroschema.Type) *avroschema.Type) (next versions) {
	if v.pinned != nil {
		next.pinned = step(v.pinned)
	}
	for _, t := range v.all {
		if t = step(t); t != nil {
			next.all = append(next.all, t)
		}
	}
	return next
}

// like returns the records that stand for one of the writer's: that of its name, or else the only one.
func (v versions) like(record *avroschema.Type) versions {
	return v.descend(func(t *avroschema.Type) *avroschema.Type {
		if i := branchNamed(t, record.ShortName(), record.Name); i >= 0 {
			return t.Choices()[i]
		} else if countObjects(t) > 1 {
			return nil
		}
		return choice(t, avroschema.Record)
	})
}

// field returns the types of the records' field, by the name of its column or else by the writer's.
func (v versions) field(column, written string) versions {
	return v.descend(func(record *avroschema.Type) *avroschema.Type {
		return cmp.Or(record.Field(column), record.Field(written), &avroschema.Field{}).Type
	})
}

func (v versions) elements(kind avroschema.Kind) versions {
	return v.descend(func(t *avroschema.Type) *avroschema.Type { return cmp.Or(choice(t, kind), null).Elem })
}

// embedJSON reports whether a json column is the text in a string of the writer's type. The answer must not
// depend on the writer, or "123" would be a number in old records and a string in new ones. So the pinned version
// decides, and without one, a string is a value if any version has it in a union with other types.
func (v versions) embedJSON(writer *avroschema.Type) bool {
	if choice(v.pinned, avroschema.String) != nil {
		return embedsJSON(v.pinned)
	}
	return embedsJSON(writer) && !slices.ContainsFunc(v.all, func(t *avroschema.Type) bool {
		return choice(t, avroschema.String) != nil && !embedsJSON(t)
	})
}

// unionAround returns the type that decides whether a branch of whole gets its name in JSON. A record that has
// since been joined by others gets it in the older versions too.
func (v versions) unionAround(branch, whole *avroschema.Type) *avroschema.Type {
	if i := slices.IndexFunc(v.all, func(t *avroschema.Type) bool { return countObjects(t) > 1 }); i >= 0 && branch.Kind == avroschema.Record && countObjects(whole) == 1 {
		return v.all[i]
	}
	return whole
}
