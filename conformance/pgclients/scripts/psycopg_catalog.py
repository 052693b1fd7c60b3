"""The catalog, column by column. It has a value wherever PostgreSQL always has one."""

import psycopg
from checks import check, rows

TYPES = "'^_?(bool|bytea|int[248]|text|float[48]|date|timestamp|timestamptz|interval|numeric|jsonb)$'"

# For each relation: which rows, the columns with PostgreSQL's values, and the columns that only must not be null.
RELATIONS = {
    "pg_namespace": ("nspname = 'shop'", "nspname", "oid nspowner"),
    "pg_database": (
        "datname = 'shop'",
        "datname encoding datlocprovider datistemplate datallowconn datconnlimit dattablespace datcollate datctype",
        "oid datdba datfrozenxid datminmxid",
    ),
    "pg_class": (
        "relname = 'totals'",
        """relname reloftype reltablespace relhasindex relisshared relpersistence relkind relnatts relchecks relhasrules relhastriggers
        relhassubclass relrowsecurity relforcerowsecurity relispopulated relreplident relispartition relrewrite reloptions""",
        "oid relnamespace reltype relowner relam relfilenode relpages reltuples relallvisible reltoastrelid relfrozenxid relminmxid",
    ),
    "pg_attribute": (
        "attrelid = 'things'::regclass AND attnum > 0",
        """attnum attname attrelid::regclass atttypid attstattarget attlen attndims attcacheoff atttypmod attbyval attalign attstorage
        attcompression atthasdef atthasmissing attidentity attgenerated attisdropped attislocal attinhcount""",
        "attnotnull attcollation",
    ),
    "pg_type": (
        f"typname ~ {TYPES}",
        """oid typname typnamespace typowner typlen typbyval typtype typcategory typispreferred typisdefined typdelim typrelid typelem
        typarray typinput typoutput typreceive typsend typalign typstorage typnotnull typbasetype typtypmod typndims typdefault""",
        "typcollation typsubscript typmodin typmodout typanalyze",
    ),
    "pg_tables": ("schemaname = 'shop'", "tablename tablespace hasindexes hasrules hastriggers rowsecurity", "tableowner"),
    "pg_roles": (
        "rolname = current_user",
        "rolname rolsuper rolinherit rolcreaterole rolcreatedb rolcanlogin rolreplication rolconnlimit rolpassword rolbypassrls",
        "oid",
    ),
    "pg_user": ("usename = current_user", "usename usecreatedb usesuper userepl usebypassrls passwd", "usesysid"),
    "pg_settings": ("name IN ('TimeZone', 'max_index_keys', 'default_table_access_method')", "name setting", "name"),
    "information_schema.schemata": ("schema_name = 'shop'", "catalog_name schema_name sql_path", "schema_owner"),
    "information_schema.tables": ("table_schema = 'shop'", "table_name table_catalog table_type is_typed commit_action", "is_insertable_into"),
    "information_schema.columns": (
        "table_name = 'things'",
        """ordinal_position table_catalog table_schema column_name column_default data_type character_maximum_length character_octet_length
        numeric_precision numeric_precision_radix numeric_scale datetime_precision collation_name domain_name udt_catalog udt_schema udt_name
        dtd_identifier is_self_referencing is_identity identity_cycle is_generated generation_expression""",
        "is_nullable is_updatable",
    ),
}

LACKING = "pg_proc pg_index pg_constraint pg_enum pg_range pg_views pg_matviews pg_stat_user_tables pg_statio_user_tables pg_timezone_names"

with psycopg.connect(autocommit=True) as conn:
    for relation, (condition, equal, present) in RELATIONS.items():
        items = [f"{name}::text" for name in equal.split()] + [f"{name} IS NOT NULL" for name in present.split()]
        rows(relation, sorted(conn.execute(f"SELECT {', '.join(items)} FROM {relation} WHERE {condition}"), key=str))
    check("what Millrace never has", *(conn.execute(f"SELECT count(*) >= 0 FROM {name}").fetchone() for name in LACKING.split()))
    rows("the process", conn.execute("SELECT pg_backend_pid() = %s, pg_is_in_recovery()", [conn.info.backend_pid]))
