# Passes requests through an intake and an outbox, with certificates on both sides.
pipeline: hooks
sources:
  in:
    http_server: {listen: "$LISTEN", keep: 3s, tls: {cert: tls/server.pem, key: tls/server.key}}
    schema: {day: int64}
sinks:
  out: {from: in, http: {url: "$RECEIVER", tls: {ca: tls/ca.pem, cert: tls/client.pem, key: tls/client.key}}}
