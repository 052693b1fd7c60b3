# want: --tier=s3://history/prod
# want: --tier-credentials=role
# want: serviceAccountName: archiver
# want: {name: AWS_REGION, value: "eu-central-1"}
# not: AWS_ACCESS_KEY_ID
nodes:
  serviceAccountName: archiver
  tier: {url: "s3://history/prod", region: eu-central-1, credentials: role}
