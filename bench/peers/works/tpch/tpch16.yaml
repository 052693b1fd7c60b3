# reliable suppliers
pipeline: tpch16
sources:
  part:
    file: {path: part.parquet, follow: false}
    format: parquet
    schema: {p_partkey: int64, p_brand: string, p_type: string, p_size: int64}
  partsupp:
    file: {path: partsupp.parquet, follow: false}
    format: parquet
    schema: {ps_partkey: int64, ps_suppkey: int64}
  supplier:
    file: {path: supplier.parquet, follow: false}
    format: parquet
    schema: {s_suppkey: int64, s_comment: string}
operators:
  wanted: {from: part, filter: 'p_brand != "Brand#45" and p_type not startsWith "MEDIUM POLISHED" and p_size in [3, 9, 14, 19, 23, 36, 45, 49]'}
  bad: {from: supplier, filter: 's_comment matches "(?s)Customer.*Complaints"'}
  offers: {from: {left: partsupp, right: wanted}, join: {on: {left: ps_partkey, right: p_partkey}, regular: true}}
  counts: {from: bad, aggregate: {by: [s_suppkey], compute: {found: count()}}}
  compared_left: {from: offers, drop: [ps_partkey]}
  compared: {from: {left: compared_left, right: counts}, join: {on: {left: ps_suppkey, right: s_suppkey}, regular: true, keep: left}}
  reliable: {from: compared, filter: found == nil}
  result: {from: reliable, aggregate: {by: [p_brand, p_type, p_size], compute: {n: count_distinct(ps_suppkey)}}}
sinks:
  results: {from: result, stdout: {}}
