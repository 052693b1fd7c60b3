# Takes orders over HTTP, and calls a webhook for each large one.
pipeline: webhook
description: Orders in by HTTP, alerts out by webhook.

sources:
  orders:
    http_server: {listen: "${ORDERS_ADDRESS:127.0.0.1:8080}", path: /orders}
    schema: {id: string, customer: string, total: decimal(2)}
  # This source stands in for the service that receives the webhook.
  calls:
    http_server:
      listen: "${HOOK_ADDRESS:127.0.0.1:8090}"
      path: /alerts
      secret: "${HOOK_SECRET:whsec_dGhpcyBzZWNyZXQgaXMgb25seSBhbiBleGFtcGxl}"
    schema: {id: string, customer: string, total: decimal(2)}

operators:
  large:
    from: orders
    filter: total >= 1000

sinks:
  alert:
    from: large
    http:
      url: "http://${HOOK_ADDRESS:127.0.0.1:8090}/alerts"
      secret: "${HOOK_SECRET:whsec_dGhpcyBzZWNyZXQgaXMgb25seSBhbiBleGFtcGxl}"
  called: {from: calls, stdout: {}}
  kept:   {from: calls, topic: alerts}
  errors: {from: errors, topic: orders-errors}

tests:
  - name: an order of 1000 or more is an alert
    steps:
      - in:
          orders:
            - {id: a1, customer: ann, total: 1000}
            - {id: a2, customer: ben, total: 999.99}
      - expect: {alert: [{id: a1, customer: ann, total: 1000}]}
