# want: replicas: 0
# want: --at=-2h
# want: secretName: "store-ca"
# not: replicas: 3
nodes:
  tier: {url: "s3://history/prod", keysSecret: store, caSecret: store-ca}
  restore: {enabled: true, args: [--at=-2h]}
