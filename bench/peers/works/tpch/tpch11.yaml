# most valuable stock
pipeline: tpch11
sources:
  partsupp:
    file: {path: partsupp.parquet, follow: false}
    format: parquet
    schema: {ps_partkey: int64, ps_suppkey: int64, ps_availqty: int64, ps_supplycost: decimal(2)}
  supplier:
    file: {path: supplier.parquet, follow: false}
    format: parquet
    schema: {s_suppkey: int64, s_nationkey: int64}
  nation:
    file: {path: nation.parquet, follow: false}
    format: parquet
    schema: {n_nationkey: int64, n_name: string}
operators:
  germany: {from: nation, filter: n_name == "GERMANY"}
  offers: {from: {left: partsupp, right: supplier}, join: {on: {left: ps_suppkey, right: s_suppkey}, regular: true}}
  held_left: {from: offers, drop: [ps_suppkey]}
  held_right: {from: germany, drop: [n_name]}
  held: {from: {left: held_left, right: held_right}, join: {on: {left: s_nationkey, right: n_nationkey}, regular: true}}
  parts: {from: held, aggregate: {by: [ps_partkey], compute: {worth: sum(ps_supplycost * ps_availqty)}}}
  whole: {from: held, aggregate: {compute: {bound: 3.2 * avg(ps_supplycost * ps_availqty)}}}
  compared: {from: {left: parts, right: whole}, join: {on: [], keep: left}}
  large: {from: compared, filter: worth > bound}
  result: {from: large, map: {ps_partkey: ps_partkey, worth: worth}}
sinks:
  results: {from: result, stdout: {}}
