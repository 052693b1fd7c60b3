# Pages when a tenant has used more than 1000 units in a month. A new tenant needs no change here.
pipeline: quota

sources:
  usage: {$use: 'lib/usage.yaml#source', topic: 'usage-*', record: {topic: topic}}

operators:
  counted:
    from: usage
    allowance:
      by: {tenant: 'trimPrefix(topic, "usage-")', month: {$use: 'lib/usage.yaml#month'}}
      keep: true
      units: 1000
      expire: 40d
  crossed: {from: counted, filter: crossed}
  alerts: {from: crossed, map: {tenant: tenant, month: month, account: account, at: at, used: used}}

sinks:
  pager: {from: alerts, http: '${PAGER_URL}/tenants/{tenant}', max_age: 1h}
  alerts: {from: alerts, topic: quota-alerts}
  rejected: {from: errors, topic: quota-rejected}
