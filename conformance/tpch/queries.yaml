# The queries of queries.sql, as the tables q1 to q22. The test adds a name, options and a sink for each.
sources:
  regions:
    topic: regions
    format: debezium
    table: {key: region_id}
    schema: {region_id: int64, region: string}
  nations:
    topic: nations
    format: debezium
    table: {key: nation_id}
    schema: {nation_id: int64, nation: string, region_id: int64}
  suppliers:
    topic: suppliers
    format: debezium
    table: {key: supplier_id}
    schema: {supplier_id: int64, supplier: string, supplier_nation: int64, credit: decimal(2), review: string}
  customers:
    topic: customers
    format: debezium
    table: {key: customer_id}
    schema: {customer_id: int64, customer: string, customer_nation: int64, balance: decimal(2), phone: string, segment: string}
  parts:
    topic: parts
    format: debezium
    table: {key: part_id}
    schema: {part_id: int64, part: string, brand: string, kind: string, size: int64, packing: string}
  offers:
    topic: offers
    format: debezium
    table: {key: [part_id, supplier_id]}
    schema: {part_id: int64, supplier_id: int64, stock: int64, cost: decimal(2)}
  orders:
    topic: orders
    format: debezium
    table: {key: order_id}
    schema: {order_id: int64, customer_id: int64, order_status: string, total: decimal(2), ordered: date, priority: int64, note: string}
  lines:
    topic: lines
    format: debezium
    table: {key: [order_id, line]}
    schema: {order_id: int64, line: int64, part_id: int64, supplier_id: int64, quantity: int64, price: decimal(2), discount: decimal(2), tax: decimal(2),
      returned: string, line_status: string, shipped: date, promised: date, received: date, carrier: string, handover: string}

operators:
  # What several queries read.
  places: {from: {left: nations, right: regions}, join: {on: region_id}}
  sellers: {from: {left: suppliers, right: places}, join: {on: {left: supplier_nation, right: nation_id}}}
  buyers: {from: {left: customers, right: places}, join: {on: {left: customer_nation, right: nation_id}, prefix: buyer_}}
  home_sellers: {from: sellers, filter: nation == "nation 1"}
  northern_sellers: {from: sellers, filter: region == "north"}
  summer_orders: {from: orders, filter: 'ordered >= "2023-07-01" and ordered < "2023-10-01"'}
  overdue: {from: lines, filter: promised < received}
  sold:
    from: lines
    map: {order_id: order_id, line: line, part_id: part_id, supplier_id: supplier_id, quantity: quantity, shipped: shipped, returned: returned, net: price * (1 - discount)}
  purchases: {from: {left: orders, right: buyers}, join: {on: customer_id}}

  # Totals of the lines that have been shipped.
  q1_lines: {from: lines, filter: shipped <= date("2024-12-01") - 90}
  q1:
    from: q1_lines
    aggregate:
      by: [returned, line_status]
      compute: {units: sum(quantity), gross: sum(price), revenue: sum(price * (1 - discount)), charged: sum(price * (1 - discount) * (1 + tax)),
        quantity_mean: avg(quantity), price_mean: avg(price), discount_mean: avg(discount), n: count()}

  # Who in a region offers certain parts at the lowest cost?
  q2_offers: {from: {left: offers, right: northern_sellers}, join: {on: supplier_id}}
  q2_least: {from: q2_offers, aggregate: {by: [part_id], compute: {cost: min(cost)}}}
  q2_cheapest: {from: {left: q2_offers, right: q2_least}, join: {on: [part_id, cost]}}
  q2_parts: {from: {left: parts, right: q2_cheapest}, join: {on: part_id, where: size == 5 and kind endsWith "oak"}}
  q2_rows: {from: q2_parts, map: {credit: credit, supplier: supplier, nation: nation, part_id: part_id, brand: brand}}
  q2: {from: q2_rows, top: {rows: 100, order: [credit desc, nation, supplier, part_id]}}

  # The largest orders that were still to be shipped on a day.
  q3_orders: {from: purchases, filter: segment == "retail" and ordered < "2023-03-15"}
  q3_lines: {from: {left: q3_orders, right: sold}, join: {on: order_id, where: shipped > "2023-03-15"}}
  q3_sums: {from: q3_lines, aggregate: {by: [order_id, ordered, priority], compute: {revenue: sum(net)}}}
  q3: {from: q3_sums, top: {rows: 10, order: [revenue desc, ordered, order_id]}}

  # Orders with an overdue line.
  q4_orders: {from: {left: summer_orders, right: overdue}, join: {on: order_id, keep: matched}}
  q4: {from: q4_orders, aggregate: {by: [priority], compute: {n: count()}}}

  # Trade within each nation of a region.
  q5_orders: {from: purchases, filter: year(ordered) == 2023}
  q5_lines: {from: {left: sold, right: q5_orders}, join: {on: order_id}}
  q5_local: {from: {left: q5_lines, right: northern_sellers}, join: {on: {left: [supplier_id, customer_nation], right: [supplier_id, supplier_nation]}}}
  q5: {from: q5_local, aggregate: {by: [nation], compute: {revenue: sum(net)}}}

  # What some discounts have cost.
  q6_lines: {from: lines, filter: year(shipped) == 2023 and discount >= 0.06 - 0.01 and discount <= 0.06 + 0.01 and quantity < 24}
  q6: {from: q6_lines, aggregate: {compute: {forgone: sum(price * discount)}}}

  # Trade between two nations.
  q7_orders: {from: purchases, filter: 'buyer_nation in ["nation 1", "nation 2"]'}
  q7_lines: {from: {left: sold, right: q7_orders}, join: {on: order_id, where: shipped >= "2022-01-01" and shipped <= "2023-12-31"}}
  q7_abroad: {from: {left: q7_lines, right: sellers}, join: {on: supplier_id, where: 'nation in ["nation 1", "nation 2"] and nation != buyer_nation'}}
  q7: {from: q7_abroad, aggregate: {by: {seller: nation, buyer: buyer_nation, in_year: year(shipped)}, compute: {revenue: sum(net)}}}

  # One nation's share of what a region buys of a kind.
  q8_lines: {from: {left: sold, right: parts}, join: {on: part_id, where: kind == "plain oak", keep: matched}}
  q8_bought: {from: {left: q8_lines, right: purchases}, join: {on: order_id, where: buyer_region == "south" and year(ordered) in 2022..2023}}
  q8_sold: {from: {left: q8_bought, right: sellers}, join: {on: supplier_id}}
  q8: {from: q8_sold, aggregate: {by: {in_year: year(ordered)}, compute: {market_share: 'sum(nation == "nation 1" ? net : 0) / sum(net)'}}}

  # Profit on the parts of a colour.
  q9_parts: {from: parts, filter: part contains "green"}
  q9_lines: {from: {left: sold, right: q9_parts}, join: {on: part_id, keep: matched}}
  q9_costs: {from: {left: q9_lines, right: offers}, join: {on: [part_id, supplier_id]}}
  q9_dated: {from: {left: q9_costs, right: orders}, join: {on: order_id}}
  q9_sold: {from: {left: q9_dated, right: sellers}, join: {on: supplier_id}}
  q9: {from: q9_sold, aggregate: {by: [nation, in_year: year(ordered)], compute: {profit: sum(net - cost * quantity)}}}

  # The customers who have sent back the most.
  q10_lines: {from: sold, filter: returned == "yes"}
  q10_orders: {from: {left: q10_lines, right: summer_orders}, join: {on: order_id}}
  q10_buyers: {from: {left: q10_orders, right: buyers}, join: {on: customer_id}}
  q10_sums: {from: q10_buyers, aggregate: {by: [customer_id, customer, balance, phone, nation: buyer_nation], compute: {revenue: sum(net)}}}
  q10: {from: q10_sums, top: {rows: 20, order: [revenue desc, customer_id]}}

  # The parts that make up much of a nation's stock.
  q11_offers: {from: {left: offers, right: home_sellers}, join: {on: supplier_id}}
  q11_parts: {from: q11_offers, aggregate: {by: [part_id], compute: {worth: sum(cost * stock)}}}
  q11_all: {from: q11_offers, aggregate: {compute: {least: sum(cost * stock) * 0.005}}}
  q11: {from: {left: q11_parts, right: q11_all}, join: {on: [], where: worth > least, keep: matched}}

  # Lines that a carrier has delayed.
  q12_lines: {from: overdue, filter: 'carrier in ["post", "barge"] and shipped < promised and year(received) == 2023'}
  q12_orders: {from: {left: q12_lines, right: orders}, join: {on: order_id}}
  q12: {from: q12_orders, aggregate: {by: [carrier], compute: {urgent: count() where priority <= 2, ordinary: count() where priority > 2}}}

  # How many customers have how many orders, or none?
  q13_orders: {from: {left: customers, right: orders}, join: {on: customer_id, where: note not matches "gift.*wrap", keep: left}}
  q13_counts: {from: q13_orders, aggregate: {by: [customer_id], compute: {placed: count(order_id)}}}
  q13: {from: q13_counts, aggregate: {by: [placed], compute: {n: count()}}}

  # The share of parts on sale in a month.
  q14_lines: {from: sold, filter: shipped >= "2023-09-01" and shipped < "2023-10-01"}
  q14_parts: {from: {left: q14_lines, right: parts}, join: {on: part_id}}
  q14: {from: q14_parts, aggregate: {compute: {sale_share: '100 * sum(kind startsWith "sale" ? net : 0) / sum(net)'}}}

  # The best supplier of a quarter.
  q15_lines: {from: sold, filter: 'shipped >= "2023-01-01" and shipped < add_months(date("2023-01-01"), 3)'}
  q15_sums: {from: q15_lines, aggregate: {by: [supplier_id], compute: {revenue: sum(net)}}}
  q15_best: {from: q15_sums, top: {rows: 1, ties: true, order: revenue desc}}
  q15_named: {from: {left: q15_best, right: suppliers}, join: {on: supplier_id}}
  q15: {from: q15_named, map: {supplier_id: supplier_id, supplier: supplier, revenue: revenue}}

  # How many reliable suppliers has each sort of part?
  q16_bad: {from: suppliers, filter: review matches "often.*late"}
  q16_offers: {from: {left: offers, right: q16_bad}, join: {on: supplier_id, keep: unmatched}}
  q16_parts: {from: {left: q16_offers, right: parts}, join: {on: part_id, where: 'brand != "d" and kind not startsWith "fine" and size in [1, 2, 3, 5]'}}
  q16: {from: q16_parts, aggregate: {by: [brand, kind, size], compute: {n: count_distinct(supplier_id)}}}

  # What unusually small quantities earn in a year.
  q17_parts: {from: parts, filter: brand == "b" and packing == "box"}
  q17_lines: {from: {left: lines, right: q17_parts}, join: {on: part_id}}
  q17_usual: {from: q17_lines, aggregate: {by: [part_id], compute: {small: 0.2 * avg(quantity)}}}
  q17_small: {from: {left: q17_lines, right: q17_usual}, join: {on: part_id, where: quantity < small}}
  q17: {from: q17_small, aggregate: {compute: {yearly_mean: sum(price) / 3}}}

  # Orders of many units.
  q18_units: {from: lines, aggregate: {by: [order_id], compute: {units: sum(quantity)}}}
  q18_orders: {from: {left: purchases, right: q18_units}, join: {on: order_id, where: units > 170}}
  q18_rows: {from: q18_orders, map: {customer: customer, customer_id: customer_id, order_id: order_id, ordered: ordered, total: total, units: units}}
  q18: {from: q18_rows, top: {rows: 100, order: [total desc, ordered, order_id]}}

  # Revenue from three combinations of part and quantity.
  q19_lines: {from: lines, filter: 'carrier in ["air", "post"] and handover == "door"'}
  q19_parts:
    from: {left: q19_lines, right: parts}
    join:
      on: part_id
      where: >-
        brand == "a" and packing in ["bag", "box"] and quantity in 1..11 and size in 1..2
        or brand == "b" and packing in ["box", "crate"] and quantity in 10..20 and size in 1..4
        or brand == "c" and packing in ["crate", "drum"] and quantity in 20..30 and size in 1..5
  q19: {from: q19_parts, aggregate: {compute: {revenue: sum(price * (1 - discount))}}}

  # Suppliers with more of a part in stock than they sell in half a year.
  q20_lines: {from: lines, filter: year(shipped) == 2023}
  q20_units: {from: q20_lines, aggregate: {by: [part_id, supplier_id], compute: {units: sum(quantity)}}}
  q20_offers: {from: {left: offers, right: parts}, join: {on: part_id, where: part startsWith "green", keep: matched}}
  q20_surplus: {from: {left: q20_offers, right: q20_units}, join: {on: [part_id, supplier_id], where: stock > 0.5 * units}}
  q20_sellers: {from: {left: home_sellers, right: q20_surplus}, join: {on: supplier_id}}
  q20: {from: q20_sellers, aggregate: {by: [supplier_id, supplier]}}

  # Suppliers who alone have held up an order that they shared.
  q21_lines: {from: {left: overdue, right: home_sellers}, join: {on: supplier_id}}
  q21_done: {from: {left: q21_lines, right: orders}, join: {on: order_id, where: order_status == "done", keep: matched}}
  q21_shared: {from: {left: q21_done, right: lines}, join: {on: order_id, prefix: other_, where: supplier_id != other_supplier_id, keep: matched}}
  q21_alone: {from: {left: q21_shared, right: overdue}, join: {on: order_id, prefix: other_, where: supplier_id != other_supplier_id, keep: unmatched}}
  q21_counts: {from: q21_alone, aggregate: {by: [supplier], compute: {n: count()}}}
  q21: {from: q21_counts, top: {rows: 100, order: [n desc, supplier]}}

  # Wealthy customers without an order.
  q22_near: {from: customers, filter: 'substr(phone, 0, 2) in ["11", "13", "14", "17"]'}
  q22_usual: {from: q22_near, aggregate: {compute: {usual: avg(balance) where balance > 0}}}
  q22_wealthy: {from: {left: q22_near, right: q22_usual}, join: {on: [], where: balance > usual}}
  q22_idle: {from: {left: q22_wealthy, right: orders}, join: {on: customer_id, keep: unmatched}}
  q22: {from: q22_idle, aggregate: {by: {area: 'substr(phone, 0, 2)'}, compute: {n: count(), balances: sum(balance)}}}
