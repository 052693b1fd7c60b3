SELECT s.n_name AS seller, c.n_name AS buyer, extract(year FROM l_shipdate) AS in_year, sum(l_extendedprice * (1 - l_discount)) AS revenue
FROM supplier JOIN lineitem ON s_suppkey = l_suppkey JOIN orders ON l_orderkey = o_orderkey JOIN customer ON o_custkey = c_custkey
  JOIN nation s ON s_nationkey = s.n_nationkey JOIN nation c ON c_nationkey = c.n_nationkey
WHERE (s.n_name = 'FRANCE' AND c.n_name = 'GERMANY' OR s.n_name = 'GERMANY' AND c.n_name = 'FRANCE')
  AND l_shipdate >= '1995-01-01' AND l_shipdate < '1997-01-01' GROUP BY ALL
ORDER BY seller, buyer, in_year
