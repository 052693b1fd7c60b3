# want: {name: AWS_ENDPOINT_URL_S3, value: "https://store.example:9000"}
# want: {secretKeyRef: {name: "store", key: secret-key}}
# want: {name: SSL_CERT_FILE, value: /run/secrets/millrace/tier-ca.crt}
# want: path: tier-ca.crt
# not: --tier-credentials
nodes:
  tier: {url: "s3://history", endpoint: "https://store.example:9000", keysSecret: store, caSecret: store-ca}
