# suppliers with a surplus
pipeline: tpch20
sources:
  lineitem:
    file: {path: lineitem.parquet, follow: false}
    format: parquet
    schema: {l_partkey: int64, l_suppkey: int64, l_quantity: decimal(2), l_shipdate: date}
  part:
    file: {path: part.parquet, follow: false}
    format: parquet
    schema: {p_partkey: int64, p_name: string}
  partsupp:
    file: {path: partsupp.parquet, follow: false}
    format: parquet
    schema: {ps_partkey: int64, ps_suppkey: int64, ps_availqty: int64}
  supplier:
    file: {path: supplier.parquet, follow: false}
    format: parquet
    schema: {s_suppkey: int64, s_name: string, s_address: string, s_nationkey: int64}
  nation:
    file: {path: nation.parquet, follow: false}
    format: parquet
    schema: {n_nationkey: int64, n_name: string}
operators:
  canada: {from: nation, filter: n_name == "CANADA"}
  forest: {from: part, filter: p_name startsWith "forest"}
  shipped: {from: lineitem, filter: l_shipdate >= "1994-01-01" and l_shipdate < "1995-01-01"}
  sold: {from: shipped, aggregate: {by: [l_partkey, l_suppkey], compute: {bound: 0.5 * sum(l_quantity)}}}
  offers_right: {from: forest, drop: [p_name]}
  offers: {from: {left: partsupp, right: offers_right}, join: {on: {left: ps_partkey, right: p_partkey}, regular: true, keep: matched}}
  compared: {from: {left: offers, right: sold}, join: {on: {left: [ps_partkey, ps_suppkey], right: [l_partkey, l_suppkey]}, keep: left}}
  surplus: {from: compared, filter: ps_availqty > bound}
  canadian_right: {from: canada, drop: [n_name]}
  canadian: {from: {left: supplier, right: canadian_right}, join: {on: {left: s_nationkey, right: n_nationkey}, regular: true}}
  stocked_left: {from: canadian, drop: [s_nationkey]}
  stocked_right: {from: surplus, drop: [ps_availqty, bound]}
  stocked: {from: {left: stocked_left, right: stocked_right}, join: {on: {left: s_suppkey, right: ps_suppkey}, regular: true, keep: matched}}
  result: {from: stocked, map: {s_suppkey: s_suppkey, s_name: s_name, s_address: s_address, row_id: row_id}}
sinks:
  results: {from: result, stdout: {}}
