SELECT n_name, extract(year FROM o_orderdate) AS in_year, sum(l_extendedprice * (1 - l_discount) - ps_supplycost * l_quantity) AS profit
FROM part JOIN lineitem ON p_partkey = l_partkey JOIN supplier ON l_suppkey = s_suppkey
  JOIN partsupp ON l_partkey = ps_partkey AND l_suppkey = ps_suppkey JOIN orders ON l_orderkey = o_orderkey JOIN nation ON s_nationkey = n_nationkey
WHERE p_name LIKE '%green%' GROUP BY ALL
ORDER BY n_name, in_year DESC
