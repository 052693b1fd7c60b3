SELECT city, count(*) AS n, sum(total) AS revenue FROM orders WHERE total > 0 GROUP BY city
select SUM((O.Total)) income, o.CITY town, COUNT(*) /* all */ from ORDERS o where (o.total>0) group by 2;
SELECT count(*), city, sum(total) FROM orders WHERE total > 0 GROUP BY ALL

SELECT city, customer, max(total) FROM orders GROUP BY city, customer
SELECT customer, city, max(total) FROM orders GROUP BY 1, 2
SELECT customer, max(total), city FROM orders GROUP BY ALL

SELECT upper(city) AS c, date_trunc('day', at) AS day, avg(total * 2) FROM orders GROUP BY upper(city), date_trunc('day', at)
SELECT DATE_TRUNC('day', o.at) d, UPPER(o.city) town, avg(total*2) FROM orders o GROUP BY d, 2

SELECT count(*), min(total), count(DISTINCT city) FILTER (WHERE total > 5) FROM orders
SELECT count(DISTINCT city) FILTER (WHERE total > 5) a, min(total) b, count(*) c FROM orders x

SELECT DISTINCT city, customer FROM orders
SELECT DISTINCT customer AS who, city FROM orders o

SELECT c.city, sum(o.total) FROM orders o JOIN customers c ON c.id = o.customer GROUP BY c.city
SELECT sum(total) AS revenue, customers.city FROM orders INNER JOIN customers ON customer = customers.id GROUP BY 2
SELECT b.city, sum(total) FROM orders a, customers b WHERE b.id = a.customer GROUP BY 1

SELECT o.id, o.total, c.name, c.id AS known FROM orders o LEFT JOIN customers c ON c.id = o.customer AND c.city = o.city
SELECT y.id AS k, y.name AS who, x.total, x.id FROM orders x LEFT OUTER JOIN customers y ON x.city = y.city AND x.customer = y.id

SELECT a.id, b.id AS other, b.name FROM customers a JOIN customers b ON a.city = b.city AND a.id < b.id
SELECT y.name AS who, y.id AS second, x.id AS first FROM customers x JOIN customers y ON y.city = x.city AND x.id < y.id

SELECT o.id, c.name, c.city FROM orders o JOIN customers FOR SYSTEM_TIME AS OF o.at AS c ON c.id = o.customer
SELECT y.city AS town, name, x.id FROM orders x JOIN customers FOR SYSTEM_TIME AS OF x.at AS y ON x.customer = y.id

SELECT o.id, p.amount FROM orders o JOIN payments p ON p.id = o.id AND p.at BETWEEN o.at AND o.at + INTERVAL '1 hour'
SELECT amount AS paid, x.id FROM orders x JOIN payments y ON x.id = y.id AND y.at BETWEEN x.at AND x.at + INTERVAL '1' HOUR

SELECT city, window_start, count(*) FROM tumble(orders, at, INTERVAL '1 minute') GROUP BY city, window_start
SELECT count(*) n, window_end, city FROM TABLE(TUMBLE(TABLE orders, DESCRIPTOR(at), INTERVAL '60' SECOND)) GROUP BY window_start, window_end, city

SELECT window_end, sum(total) FROM hop(orders, at, INTERVAL '1 minute', INTERVAL '1 hour') GROUP BY window_end

SELECT customer, window_start, count(*) FROM session(orders, at, INTERVAL '30 minutes') GROUP BY customer, window_start

SELECT city, customer, sum(total) FROM orders GROUP BY ROLLUP (city, customer)
SELECT sum(total) AS s, customer AS who, city FROM orders o GROUP BY ROLLUP (o.city, o.customer)

SELECT city, sum(total) AS revenue, count(*) FROM orders GROUP BY city ORDER BY revenue DESC LIMIT 3
SELECT count(*) n, sum(total) AS income, city AS town FROM orders GROUP BY 3 ORDER BY 2 DESC FETCH FIRST 3 ROWS ONLY

SELECT DISTINCT ON (customer) customer, id, total FROM orders ORDER BY customer, at DESC
SELECT DISTINCT ON (customer) total AS last, id, customer FROM orders o ORDER BY 3, o.at DESC

SELECT id, sum(total) OVER w, lag(total) OVER w FROM orders WINDOW w AS (PARTITION BY city ORDER BY at)
SELECT lag(total) OVER (PARTITION BY city ORDER BY at) a, sum(total) OVER (PARTITION BY city ORDER BY at) b, id FROM orders

SELECT id, rank() OVER (PARTITION BY city ORDER BY name), count(*) OVER (PARTITION BY name) FROM customers
SELECT count(*) OVER (PARTITION BY name) n, rank() OVER (PARTITION BY city ORDER BY name) r, id FROM customers c

WITH spent AS (SELECT customer, sum(total) AS amount, count(*) AS n FROM orders GROUP BY 1) SELECT id, amount, n FROM customers JOIN spent ON customer = id
WITH Spent AS (SELECT count(*) k, sum(total) s, customer who FROM orders GROUP BY 3) SELECT k, s, c.id FROM customers c JOIN SPENT x ON x.who = c.id

SELECT n, count(*) FROM (SELECT customer, count(*) AS n FROM orders GROUP BY 1) per_customer GROUP BY n
SELECT count(*), k FROM (SELECT count(*) AS k, customer AS who FROM orders GROUP BY 2) t GROUP BY 2

SELECT id FROM customers c WHERE NOT EXISTS (SELECT 1 FROM orders o WHERE o.customer = c.id)
SELECT x.id AS idle FROM customers x WHERE NOT EXISTS (SELECT * FROM orders WHERE x.id = customer)

SELECT id, (SELECT count(*) FROM orders WHERE customer = c.id) a, (SELECT sum(amount) FROM payments p WHERE p.id = c.id) b FROM customers c
SELECT (SELECT sum(amount) FROM payments y WHERE y.id = x.id) paid, (SELECT count(*) FROM orders WHERE customer = x.id) n, id FROM customers x

SELECT city FROM orders UNION SELECT city FROM customers
SELECT o.city AS town FROM orders o UNION DISTINCT SELECT c.city FROM customers c

SELECT id, tax FROM customers JOIN (VALUES ('lima', 18), ('oslo', 25)) v(town, tax) ON town = city
SELECT rate, id FROM customers JOIN (VALUES ('lima', 18), ('oslo', 25)) rates(place, rate) ON city = place

SELECT city, percentile_disc(0.9) WITHIN GROUP (ORDER BY total DESC) FROM orders GROUP BY 1

SELECT window_start, count(*) FROM hop((SELECT at + INTERVAL '1 hour' AS due FROM orders), due, INTERVAL '1 minute', INTERVAL '2 minutes') GROUP BY 1
