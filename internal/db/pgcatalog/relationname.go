package pgcatalog

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/syntax"
)

// postgresRelations are the names in the pg_catalog of PostgreSQL 15, without pg_ and without the views of statistics.
// They tell a relation that is written without its schema from a misspelt or hidden sink, whose name can also begin with pg_.
var postgresRelations = strings.Fields(`aggregate am amop amproc attrdef attribute auth_members authid available_extension_versions available_extensions
	backend_memory_contexts cast class collation config constraint conversion cursors database db_role_setting default_acl depend
	description enum event_trigger extension file_settings foreign_data_wrapper foreign_server foreign_table group hba_file_rules
	ident_file_mappings index indexes inherits init_privs language largeobject largeobject_metadata locks matviews namespace opclass
	operator opfamily parameter_acl partitioned_table policies policy prepared_statements prepared_xacts proc publication
	publication_namespace publication_rel publication_tables range replication_origin replication_origin_status replication_slots
	rewrite roles rules seclabel seclabels sequence sequences settings shadow shdepend shdescription shmem_allocations shseclabel
	statistic statistic_ext statistic_ext_data stats stats_ext stats_ext_exprs subscription subscription_rel tables tablespace
	timezone_abbrevs timezone_names transform trigger ts_config ts_config_map ts_dict ts_parser ts_template type user user_mapping
	user_mappings views`)

// LooksLikeRelation reports whether a source has the name of a relation of the catalog. It lists no sinks, so it can
// mistake a sink with such a name.
func LooksLikeRelation(source *syntax.Source) bool {
	name := strings.ToLower(source.Name)
	if schema, _, dotted := strings.Cut(name, "."); dotted {
		return schema == systemSchema || schema == standardSchema
	}
	return !source.Literal && isPostgresRelation(name)
}

// relationName returns the name of a source with its schema if that schema is the catalog's, and otherwise "".
// A relation with columns comes before the search path, as in PostgreSQL. A relation that the catalog lacks hides no sink.
func (c *Catalog) relationName(source *syntax.Source) (string, error) {
	name := either(source.Quoted, source.Name, strings.ToLower(source.Name))
	schema, _, dotted := strings.Cut(name, ".")
	switch {
	case source.Literal || source.CTE != nil:
		return "", nil
	case dotted:
		return either(schema == systemSchema || schema == standardSchema, name, ""), nil
	case relations[systemSchema+"."+name].columns != nil:
		return systemSchema + "." + name, nil
	case !isPostgresRelation(name):
		return "", nil
	}
	if err := c.list(); err != nil {
		return "", err
	}
	isSink := slices.ContainsFunc(c.tables, func(t object) bool { return strings.EqualFold(t.Name, name) && slices.Contains(c.SearchPath, t.Schema) })
	return either(isSink, "", systemSchema+"."+name), nil
}

func isPostgresRelation(name string) bool {
	rest, prefixed := strings.CutPrefix(name, "pg_")
	return prefixed && (slices.Contains(postgresRelations, rest) || strings.HasPrefix(rest, "stat_") || strings.HasPrefix(rest, "statio_"))
}
