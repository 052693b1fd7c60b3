# a nation's market share
pipeline: tpch8
sources:
  lineitem:
    file: {path: lineitem.parquet, follow: false}
    format: parquet
    schema: {l_orderkey: int64, l_partkey: int64, l_suppkey: int64, l_extendedprice: decimal(2), l_discount: decimal(2)}
  orders:
    file: {path: orders.parquet, follow: false}
    format: parquet
    schema: {o_orderkey: int64, o_custkey: int64, o_orderdate: date}
  customer:
    file: {path: customer.parquet, follow: false}
    format: parquet
    schema: {c_custkey: int64, c_nationkey: int64}
  part:
    file: {path: part.parquet, follow: false}
    format: parquet
    schema: {p_partkey: int64, p_type: string}
  supplier:
    file: {path: supplier.parquet, follow: false}
    format: parquet
    schema: {s_suppkey: int64, s_nationkey: int64}
  nation:
    file: {path: nation.parquet, follow: false}
    format: parquet
    schema: {n_nationkey: int64, n_name: string, n_regionkey: int64}
  region:
    file: {path: region.parquet, follow: false}
    format: parquet
    schema: {r_regionkey: int64, r_name: string}
operators:
  steel: {from: part, filter: p_type == "ECONOMY ANODIZED STEEL"}
  in_years: {from: orders, filter: o_orderdate >= "1995-01-01" and o_orderdate < "1997-01-01"}
  america: {from: region, filter: r_name == "AMERICA"}
  lines_left: {from: steel, drop: [p_type]}
  lines: {from: {left: lines_left, right: lineitem}, join: {on: {left: p_partkey, right: l_partkey}, regular: true}}
  sold_left: {from: lines, drop: [p_partkey]}
  sold: {from: {left: sold_left, right: supplier}, join: {on: {left: l_suppkey, right: s_suppkey}, regular: true}}
  ordered_left: {from: sold, drop: [l_suppkey]}
  ordered: {from: {left: ordered_left, right: in_years}, join: {on: {left: l_orderkey, right: o_orderkey}, regular: true}}
  bought_left: {from: ordered, drop: [l_orderkey]}
  bought: {from: {left: bought_left, right: customer}, join: {on: {left: o_custkey, right: c_custkey}, regular: true}}
  markets_left: {from: bought, drop: [o_custkey]}
  markets_right: {from: nation, drop: [n_name]}
  markets: {from: {left: markets_left, right: markets_right}, join: {on: {left: c_nationkey, right: n_nationkey}, regular: true}}
  origins_left: {from: markets, drop: [c_nationkey]}
  origins_right: {from: nation, drop: [n_regionkey]}
  origins: {from: {left: origins_left, right: origins_right}, join: {on: {left: s_nationkey, right: n_nationkey}, regular: true, prefix: from_}}
  american_left: {from: origins, drop: [s_nationkey]}
  american_right: {from: america, drop: [r_name]}
  american: {from: {left: american_left, right: american_right}, join: {on: {left: n_regionkey, right: r_regionkey}, regular: true}}
  result:
    from: american
    aggregate: {by: [in_year: year(o_orderdate)],
      compute: {share: 'sum(from_n_name == "BRAZIL" ? l_extendedprice * (1 - l_discount) : 0) / sum(l_extendedprice * (1 - l_discount))'}}
sinks:
  results: {from: result, stdout: {}}
