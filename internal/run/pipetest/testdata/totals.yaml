pipeline: totals
sources:
  orders:
    topic: shop.orders
    record: {id: int(key)}
    schema: {user: string, status: string, total: decimal(2)}
    table: {key: id}
operators:
  open_orders: {from: orders, aggregate: {by: [status], compute: {orders: count(), worth: sum(total)}}}
  sizes: {from: open_orders, aggregate: {by: [orders], compute: {groups: count()}}}
sinks:
  board: {from: open_orders, topic: orders-by-status}
  sizes: {from: sizes, topic: sizes}
tests:
  - name: an order moves between groups, and a crash does not show
    steps:
      - in: {orders: [{id: 7, user: ann, status: open, total: 5.00}]}
      - expect: {board: [{status: open, orders: 1}], sizes: [{orders: 1, groups: 1}]}
      - crash: before_commit
      - in: {orders: [{id: 7, user: ann, status: paid, total: 5.00}]}
      - expect: {board: [{status: open, change: delete}, {status: paid, orders: 1}], sizes: []}
      - in: {orders: [{id: 8, user: bob, status: paid, total: 1.50}, {id: 9, status: open}, {id: 10, change: delete}]}
      - expect: {board: [{status: open, orders: 1}, {status: paid, orders: 2, worth: 6.50}], sizes: [{orders: 2, groups: 1}]}
