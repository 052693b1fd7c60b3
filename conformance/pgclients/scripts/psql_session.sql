\echo == the start
\pset format unaligned
\pset footer off
\echo :ENCODING
SHOW TimeZone;
SHOW search_path;
SHOW DateStyle;
SHOW transaction_isolation;
SHOW standard_conforming_strings;
\echo == settings
SET application_name = 'report';
SHOW application_name;
SET my.option TO 7;
SHOW my.option;
SET statement_timeout = '120s';
SHOW statement_timeout;
SET TIME ZONE 'europe/lisbon';
SHOW TIME ZONE;
RESET ALL;
SHOW TimeZone;
SHOW statement_timeout;
\echo == bad settings
SHOW nothing;
SET TIME ZONE 'Mars/Olympus';
SET statement_timeout = 'soon';
\echo == the search path
SET search_path = elsewhere;
SELECT count(*) FROM totals;
SELECT count(*) FROM shop.totals;
SET search_path = elsewhere, shop;
SHOW search_path;
SELECT count(*) FROM totals;
RESET search_path;
\echo == a transaction
BEGIN ISOLATION LEVEL READ COMMITTED, READ ONLY;
BEGIN;
SET LOCAL TIME ZONE 'UTC';
SELECT at FROM things WHERE id = 1;
COMMIT;
SELECT at FROM things WHERE id = 1;
COMMIT;
\echo == a failed transaction
START TRANSACTION;
SET TIME ZONE 'UTC';
SELECT nothing FROM things;
SELECT 1 AS one;
SHOW TimeZone;
SAVEPOINT late;
COMMIT;
SHOW TimeZone;
\echo == savepoints
SAVEPOINT outside;
BEGIN;
SAVEPOINT a;
SET TIME ZONE 'UTC';
SAVEPOINT b;
SELECT * FROM nothing;
RELEASE b;
ROLLBACK TO b;
SHOW TimeZone;
ROLLBACK TO SAVEPOINT a;
SHOW TimeZone;
RELEASE b;
ROLLBACK TO a;
RELEASE SAVEPOINT a;
END;
\echo == savepoints that psql sets
\set ON_ERROR_ROLLBACK on
BEGIN;
SELECT nothing;
SELECT 1 AS one;
COMMIT;
\set ON_ERROR_ROLLBACK off
\echo == several statements in a message
SELECT 1 AS a\; SET TIME ZONE 'UTC'\; SELECT ';' AS b /* ; */\; SELECT nothing\; SELECT 3 AS c;
SHOW TimeZone;
\echo == a late syntax error
SELECT 1 AS a\; SELEC 2;
\echo == writes
INSERT INTO totals VALUES ('Rome', 1, 1);
UPDATE totals SET orders = 0;
DELETE FROM totals;
TRUNCATE totals;
CREATE TABLE more (id bigint);
DROP TABLE totals;
ALTER TABLE totals ADD COLUMN more text;
GRANT SELECT ON totals TO PUBLIC;
SELECT count(*) FROM totals;
\echo == writes that begin as queries
WITH gone AS (DELETE FROM totals RETURNING city) SELECT * FROM gone;
SELECT * INTO more FROM totals;
SELECT * FROM totals FOR UPDATE;
\echo == faults of a query
FROBNICATE;
SELECT FROM WHERE;
SELECT * FROM nothing;
SELECT * FROM nowhere.totals;
SELECT nothing FROM totals;
SELECT nothing(city) FROM totals;
SELECT city + 1 FROM totals;
SELECT $1;
\echo == faults of grouping and names
SELECT city, count(*) FROM sales;
SELECT city FROM sales, totals;
\echo == faults of data
SELECT name::bigint FROM things WHERE id = 1;
SELECT n + 1 FROM things WHERE id = 4;
SELECT id FROM things WHERE day = 'soon';
\echo == unsupported statements
BEGIN ISOLATION LEVEL SERIALIZABLE;
ROLLBACK;
COPY (SELECT 1) TO STDOUT;
PREPARE one AS SELECT 1;
LISTEN news;
SET client_encoding = 'LATIN1';
RESET client_encoding;
\echo == a timeout
BEGIN;
SET LOCAL statement_timeout = 300;
SELECT count(*) FROM sales a, sales b, sales c, sales d WHERE a.id + b.id + c.id + d.id = 0;
ROLLBACK;
SELECT count(*) FROM totals;
\echo == the reset of a pool
DISCARD ALL;
