WITH near AS (SELECT * FROM customer WHERE left(c_phone, 2) IN ('13', '17', '18', '23', '29', '30', '31'))
SELECT left(c_phone, 2) AS area, count(*) AS n, sum(c_acctbal) AS balances FROM near
WHERE c_acctbal > (SELECT avg(c_acctbal) FROM near WHERE c_acctbal > 0) AND NOT EXISTS (SELECT 1 FROM orders WHERE o_custkey = c_custkey) GROUP BY ALL
ORDER BY area
