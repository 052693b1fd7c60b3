\set QUIET on
\echo == the session
SELECT current_user, user, session_user, current_database(), current_schema, current_schemas(true), current_setting('TimeZone');
\echo == tables
\dt
\echo == tables of a pipeline
\dt shop.t*
\echo == no tables
\dt other.*
\echo == schemas
\dn
\echo == databases
\l shop
\echo == a table
\d things
\echo == a table with its pipeline
\d shop.totals
\echo == no table
\d nothing
