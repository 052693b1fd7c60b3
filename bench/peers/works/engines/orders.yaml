# nested orders: filter, unnest, tumbling
sources:
  order:
    topic: ${order}
    schema: {at: timestamp(ms), status: string, customer: {country: string}, coupon: string|null, items: [{qty: int64, price: decimal(2)}]}
    event_time: {field: at, out_of_order: 1s, idle: never}
operators:
  paid: {from: order, filter: status == "paid"}
  lines: {from: paid, unnest: items}
  amounts:
    from: lines
    map: {country: customer.country, coupon: coupon, amount: items.qty * items.price}
  result:
    from: amounts
    aggregate: {by: [country], window: {tumbling: 10s}, compute: {discounted: count(coupon), revenue: sum(amount)}}
sinks:
  results: {from: result, topic: "${results}"}
