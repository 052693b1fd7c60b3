{{- if include "millrace.restoring" . -}}
{{- $name := include "millrace.name" . -}}
{{- $values := .Values.nodes -}}
{{- $tier := $values.tier | default dict -}}
{{- $role := list . "restore" $values -}}
# The first node finds this claim by its name. It must outlast the restore.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ $name }}-node-0
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "millrace.selector" (list . "node") | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false
spec: {{- include "millrace.claim" $values.storage | nindent 2 }}
---
# Not an init container, which would restore again whenever that node's disk is replaced.
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-restore
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "millrace.podLabels" $role | nindent 4 }}
  {{- with $values.podAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  restartPolicy: Never
  {{- include "millrace.pod" $role | nindent 2 }}
  containers:
    - name: restore
      args:
        - cluster
        - restore
        - --yes
        - --data=/data
        {{- with $tier.url }}
        - {{ printf "--tier=%s" . | quote }}
        {{- end }}
        {{- if ne ($tier.credentials | default "keys") "keys" }}
        - --tier-credentials={{ $tier.credentials }}
        {{- end }}
        {{- range $values.restore.args }}
        - {{ quote . }}
        {{- end }}
      {{- include "millrace.container" $role | nindent 6 }}
      volumeMounts:
        - {name: data, mountPath: /data}
        - {name: tmp, mountPath: /tmp}
        {{- if $tier.caSecret }}
        - {name: secrets, mountPath: /run/secrets/millrace, readOnly: true}
        {{- end }}
        {{- with $values.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumes:
    - {name: data, persistentVolumeClaim: {claimName: data-{{ $name }}-node-0}}
    - {name: tmp, emptyDir: {}}
    {{- with $tier.caSecret }}
    - {name: secrets, secret: {secretName: {{ quote . }}, items: [{key: ca.crt, path: tier-ca.crt}]}}
    {{- end }}
    {{- with $values.extraVolumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
