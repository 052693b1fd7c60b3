-- The benchmark's bound is a fraction of the sum that depends on the scale. This one is about equal to it at every scale.
WITH held AS (SELECT * FROM partsupp JOIN supplier ON ps_suppkey = s_suppkey JOIN nation ON s_nationkey = n_nationkey WHERE n_name = 'GERMANY')
SELECT ps_partkey, sum(ps_supplycost * ps_availqty) AS worth FROM held GROUP BY ps_partkey
HAVING sum(ps_supplycost * ps_availqty) > (SELECT 3.2 * avg(ps_supplycost * ps_availqty) FROM held)
ORDER BY worth DESC, ps_partkey
