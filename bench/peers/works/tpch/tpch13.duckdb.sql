SELECT placed, count(*) AS n FROM (
  SELECT count(o_orderkey) AS placed FROM customer LEFT JOIN orders ON c_custkey = o_custkey AND o_comment NOT LIKE '%special%requests%' GROUP BY c_custkey
) GROUP BY ALL
ORDER BY n DESC, placed DESC
