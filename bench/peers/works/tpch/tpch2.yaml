# cheapest suppliers
pipeline: tpch2
sources:
  part:
    file: {path: part.parquet, follow: false}
    format: parquet
    schema: {p_partkey: int64, p_mfgr: string, p_type: string, p_size: int64}
  partsupp:
    file: {path: partsupp.parquet, follow: false}
    format: parquet
    schema: {ps_partkey: int64, ps_suppkey: int64, ps_supplycost: decimal(2)}
  supplier:
    file: {path: supplier.parquet, follow: false}
    format: parquet
    schema: {s_suppkey: int64, s_name: string, s_address: string, s_nationkey: int64, s_phone: string, s_acctbal: decimal(2), s_comment: string}
  nation:
    file: {path: nation.parquet, follow: false}
    format: parquet
    schema: {n_nationkey: int64, n_name: string, n_regionkey: int64}
  region:
    file: {path: region.parquet, follow: false}
    format: parquet
    schema: {r_regionkey: int64, r_name: string}
operators:
  brass: {from: part, filter: p_size == 15 and p_type endsWith "BRASS"}
  europe: {from: region, filter: r_name == "EUROPE"}
  offers_left: {from: brass, drop: [p_type, p_size]}
  offers: {from: {left: offers_left, right: partsupp}, join: {on: {left: p_partkey, right: ps_partkey}, regular: true}}
  sellers: {from: {left: offers, right: supplier}, join: {on: {left: ps_suppkey, right: s_suppkey}, regular: true}}
  nations_left: {from: sellers, drop: [ps_suppkey]}
  nations: {from: {left: nations_left, right: nation}, join: {on: {left: s_nationkey, right: n_nationkey}, regular: true}}
  european_left: {from: nations, drop: [s_nationkey]}
  european_right: {from: europe, drop: [r_name]}
  european: {from: {left: european_left, right: european_right}, join: {on: {left: n_regionkey, right: r_regionkey}, regular: true}}
  all_sellers_right: {from: supplier, drop: [s_name, s_address, s_phone, s_acctbal, s_comment]}
  all_sellers: {from: {left: partsupp, right: all_sellers_right}, join: {on: {left: ps_suppkey, right: s_suppkey}, regular: true}}
  all_nations_left: {from: all_sellers, drop: [ps_suppkey]}
  all_nations_right: {from: nation, drop: [n_name]}
  all_nations: {from: {left: all_nations_left, right: all_nations_right}, join: {on: {left: s_nationkey, right: n_nationkey}, regular: true}}
  all_european_left: {from: all_nations, drop: [s_nationkey]}
  all_european_right: {from: europe, drop: [r_name]}
  all_european: {from: {left: all_european_left, right: all_european_right}, join: {on: {left: n_regionkey, right: r_regionkey}, regular: true}}
  lowest: {from: all_european, aggregate: {by: [ps_partkey], compute: {cost: min(ps_supplycost)}}}
  compared_left: {from: european, drop: [n_regionkey]}
  compared: {from: {left: compared_left, right: lowest}, join: {on: {left: p_partkey, right: ps_partkey}, regular: true, keep: left}}
  cheapest: {from: compared, filter: ps_supplycost == cost}
  result:
    from: cheapest
    map: {s_acctbal: s_acctbal, s_name: s_name, n_name: n_name, p_partkey: p_partkey, p_mfgr: p_mfgr, s_address: s_address, s_phone: s_phone,
      s_comment: s_comment, row_id: row_id}
sinks:
  results: {from: result, stdout: {}}
