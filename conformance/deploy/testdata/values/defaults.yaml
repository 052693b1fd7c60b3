# want: requiredDuringSchedulingIgnoredDuringExecution
# want: helm.sh/resource-policy: keep
# not: component: worker
# not: --tier
{}
