-- The questions of Grafana's query editor, with the functions and the constructs that it uses.
\set QUIET on
\set in_path 'quote_ident(table_schema) IN (SELECT CASE WHEN trim(path[n]) = ''"$user"'' THEN user ELSE trim(path[n]) END '
\set items 'string_to_array(current_setting(''search_path''), '','')'
\set in_path :in_path 'FROM generate_series(array_lower(' :items ', 1), array_upper(' :items ', 1)) AS n, ' :items ' path)'
\echo == the version
SELECT current_setting('server_version_num')::int / 100 AS version;
\echo == TimescaleDB
SELECT extversion FROM pg_extension WHERE extname = 'timescaledb';
\echo == schemas
SELECT schema_name FROM information_schema.schemata WHERE schema_name NOT IN ('information_schema', 'pg_catalog') ORDER BY schema_name;
\echo == tables
SELECT CASE WHEN :in_path THEN quote_ident(table_name) ELSE quote_ident(table_schema) || '.' || quote_ident(table_name) END AS "table"
FROM information_schema.tables WHERE quote_ident(table_schema) NOT IN ('information_schema', 'pg_catalog')
ORDER BY CASE WHEN :in_path THEN 0 ELSE 1 END, 1;

\set columns 'SELECT quote_ident(column_name) AS "column", data_type AS "type" FROM information_schema.columns '
\set columns :columns 'WHERE CASE WHEN array_length(parse_ident(:''name''), 1) = 2 '
\set columns :columns 'THEN quote_ident(table_schema) = (parse_ident(:''name''))[1] AND quote_ident(table_name) = (parse_ident(:''name''))[2] '
\set columns :columns 'ELSE quote_ident(table_name) = :''name'' AND ' :in_path ' END ORDER BY ordinal_position'
\echo == columns
\set name things
:columns;
\echo == columns outside the search path
SET search_path = other;
\set name shop.totals
:columns;
