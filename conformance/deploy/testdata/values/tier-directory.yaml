# want: --tier=/tier
# not: AWS_
nodes:
  tier: {url: /tier}
  extraVolumes: [{name: tier, persistentVolumeClaim: {claimName: history}}]
  extraVolumeMounts: [{name: tier, mountPath: /tier/}]
