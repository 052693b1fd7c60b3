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
