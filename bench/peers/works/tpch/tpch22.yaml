# wealthy customers without orders
pipeline: tpch22
sources:
  orders:
    file: {path: orders.parquet, follow: false}
    format: parquet
    schema: {o_custkey: int64}
  customer:
    file: {path: customer.parquet, follow: false}
    format: parquet
    schema: {c_custkey: int64, c_phone: string, c_acctbal: decimal(2)}
operators:
  near: {from: customer, filter: 'substr(c_phone, 0, 2) in ["13", "17", "18", "23", "29", "30", "31"]'}
  solvent: {from: near, filter: c_acctbal > 0}
  usual: {from: solvent, aggregate: {compute: {bound: avg(c_acctbal)}}}
  compared: {from: {left: near, right: usual}, join: {on: [], regular: true, keep: left}}
  wealthy: {from: compared, filter: c_acctbal > bound}
  idle_left: {from: wealthy, drop: [bound]}
  idle: {from: {left: idle_left, right: orders}, join: {on: {left: c_custkey, right: o_custkey}, regular: true, keep: unmatched}}
  result: {from: idle, aggregate: {by: [area: 'substr(c_phone, 0, 2)'], compute: {n: count(), balances: sum(c_acctbal)}}}
sinks:
  results: {from: result, stdout: {}}
