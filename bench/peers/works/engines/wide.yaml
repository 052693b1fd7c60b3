# sums over a join of wide tables
sources:
  order:
    topic: ${order}
    schema: {order: int64, customer: int64, amount: int64, deleted: bool,
      updated: timestamp(ms), clerk: int64, contact: string, email: string, street: string, city: string, note: string, trace: string}
  customer:
    topic: ${customer}
    schema: {customer: int64, region: int64, deleted: bool,
      updated: timestamp(ms), clerk: int64, contact: string, email: string, street: string, city: string, note: string, trace: string}
operators:
  orders: {from: order, table: {key: order, delete: deleted}}
  customers: {from: customer, table: {key: customer, delete: deleted}}
  pairs:
    from: {left: orders, right: customers}
    join: {on: customer, prefix: c_}
  result:
    from: pairs
    aggregate: {by: {region: c_region}, compute: {n: count(), total: sum(amount)}}
sinks:
  results: {from: result, topic: "${results}", key: region}
