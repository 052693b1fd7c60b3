# The bills of one tenant. Each account has 100 free units a month, and pays CENTS for each further one.
pipeline: bill-${TENANT}

sources:
  usage: {$use: 'usage.yaml#source', topic: 'usage-${TENANT}'}

operators:
  counted:
    from: usage
    allowance:
      by: {account: account, month: {$use: 'usage.yaml#month'}}
      keep: true
      units: 100
      expire: 40d
  priced:
    from: counted
    set:
      cents: extra * ${CENTS}
  bills:
    from: priced
    aggregate: {by: [account, month], expire: never, compute: {units: sum(units), cents: sum(cents)}}

sinks:
  bills: {from: bills, topic: 'bills-${TENANT}'}
  rejected: {from: errors, topic: 'rejected-${TENANT}'}
