\set QUIET on
\pset null (null)
\echo == scalars
SELECT id, name, ok, n, ratio, price, raw, day, at FROM things ORDER BY id;
\echo == arrays
SELECT id, tags, sizes FROM things ORDER BY id;
\echo == json
SELECT id, doc FROM things ORDER BY id;
\echo == objects
SELECT id, owner, parts FROM things ORDER BY id;
\echo == all columns
SELECT * FROM things WHERE id = 2;
\echo == a table of the pipeline
SELECT shop.totals.city, orders, revenue FROM shop.totals ORDER BY city;
\echo == members
SELECT id, doc -> 'a' ->> 0 AS first, doc ->> 'b' AS b, tags[1], cardinality(sizes) FROM things ORDER BY id;
\echo == intervals
SELECT id, at - timestamptz '2026-01-01 00:00Z' AS since FROM things ORDER BY id;
SELECT interval '90 minutes' AS short, interval '36 hours' AS hours, interval '2 days 3 seconds' AS days, -interval '1 day' AS back;
\echo == time zones
SET TIME ZONE 'Asia/Kathmandu';
SELECT at, at::date AS day, date_trunc('day', at) AS midnight, at AT TIME ZONE 'UTC' AS utc FROM things WHERE id IN (1, 5) ORDER BY id;
SELECT id FROM things WHERE at = '2026-01-31 15:45';
SET TIME ZONE 'America/Los_Angeles';
SELECT at, at::text AS text, timestamptz '1800-01-01 00:00Z' AS mean_time FROM things WHERE id IN (3, 4) ORDER BY id;
RESET TIME ZONE;
\echo == floats
SELECT 'NaN'::float8 AS nan, 'Infinity'::float8 AS inf, '-Infinity'::float8 AS minus, 1e15::float8 AS large, 0.1::float8 + 0.2::float8 AS sum;
\echo == groups
SELECT city, count(*), sum(amount), min(at), max(id) FROM sales GROUP BY city ORDER BY city;
\echo == a join
SELECT s.id, t.city, t.revenue - s.amount AS rest FROM sales s JOIN totals t USING (city) ORDER BY s.amount DESC LIMIT 3 OFFSET 1;
\echo == no rows
SELECT id, name FROM things WHERE id < 0;
\echo == repeated and missing names
SELECT id, id, 1 + 1, upper(name), upper(name), 'a' FROM things WHERE id = 1;
\echo == division by zero
SELECT id / n AS quotient FROM things WHERE id = 5;
\echo == csv
\pset format csv
SELECT id, name, tags FROM things ORDER BY id;
