{{- if include "millrace.hasWorkers" . -}}
{{- $name := include "millrace.name" . -}}
{{- $auth := include "millrace.authSecret" . -}}
{{- $nodeTLS := include "millrace.tlsSecret" (list . "node") -}}
{{- $values := .Values.workers -}}
{{- $role := list . "worker" $values -}}
{{- /* A ConfigMap's key cannot have a slash. So a file in a folder gets a hidden key, and the volume maps that to its path. */ -}}
{{- $files := dict -}}
{{- $inFolders := list -}}
{{- range $path, $text := $values.pipelines -}}
  {{- $key := $path -}}
  {{- if contains "/" $path -}}
    {{- $key = printf ".%s" (sha256sum $path) -}}
    {{- $inFolders = append $inFolders (dict "key" $key "path" $path) -}}
  {{- end -}}
  {{- $_ := set $files $key $text -}}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}-worker
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "millrace.labels" . | nindent 4 }}
spec:
  {{- include "millrace.statefulSet" $role | nindent 2 }}
  template:
    metadata:
      labels: {{- include "millrace.podLabels" $role | nindent 8 }}
      annotations:
        kubectl.kubernetes.io/default-container: worker
        # A worker reads its profile only when it starts.
        checksum/profile: {{ include "millrace.workerProfile" . | sha256sum | quote }}
        {{- with $values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "millrace.pod" $role | nindent 6 }}
      {{- if .Values.nodes.enabled }}
      initContainers:
        # These wait for the nodes and set up the workers' user. Only they see the administrator's password.
        {{- $steps := dict "user" (list "user" "password" "workers" "--create" "--new-password-file=/run/secrets/millrace/workers-password") }}
        {{- if $values.grantAll }}
        {{- $_ := set $steps "acl" (list "acl" "create" "--allow=User:workers" "--operation=all" "--topic=*" "--group=*" "--transactional-id=*") }}
        {{- end }}
        {{- range $step, $args := $steps }}
        - name: {{ $step }}
          args: {{ concat $args (list "--profile=admin" "--timeout=10m") | toJson }}
          {{- include "millrace.container" (list $ "worker" (pick $values "resources")) | nindent 10 }}
          volumeMounts:
            - {name: profiles, mountPath: /etc/millrace/profiles, readOnly: true}
            - {name: setup, mountPath: /run/secrets/millrace, readOnly: true}
        {{- end }}
      {{- end }}
      containers:
        - name: worker
          args:
            - run
            - /etc/millrace/pipelines
            - --watch # a changed file is checked, and then replaces its pipeline without a restart
            - --verbose
            - --profile=worker
            - --data=/data
            - --worker=$(POD)
            - --admin-listen=0.0.0.0:9640
            - --admin-advertise=https://$(POD).{{ include "millrace.domain" (list . "worker") }}:9640
            - --admin-insecure # metrics and health need no login; the console does
            - --admin-login-file=/run/secrets/console/console-token
            - --admin-tls-cert=/run/secrets/console/tls.crt
            - --admin-tls-key=/run/secrets/console/tls.key
            {{- range $values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          ports:
            - {name: admin, containerPort: 9640}
          {{- include "millrace.container" $role | nindent 10 }}
          {{- include "millrace.probes" . | nindent 10 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
            - {name: pipelines, mountPath: /etc/millrace/pipelines, readOnly: true}
            - {name: profiles, mountPath: /etc/millrace/profiles, readOnly: true}
            - {name: secrets, mountPath: /run/secrets/millrace, readOnly: true}
            - {name: console, mountPath: /run/secrets/console, readOnly: true}
            {{- with $values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        - {name: profiles, configMap: {name: {{ $name }}-profiles}}
        {{- if $inFolders }}
        - name: pipelines
          projected:
            sources:
              - configMap: {name: {{ $name }}-pipelines}
              - configMap: {name: {{ $name }}-pipelines, items: {{ toJson $inFolders }}}
        {{- else }}
        - {name: pipelines, configMap: {name: {{ $values.pipelinesConfigMap | default (printf "%s-pipelines" $name) | quote }}}}
        {{- end }}
        - name: console
          projected:
            defaultMode: 288 # 0440: the files belong to root and fsGroup
            sources:
              {{- include "millrace.keys" (list $auth "console-token") | nindent 14 }}
              {{- include "millrace.keys" (list (include "millrace.tlsSecret" (list . "worker")) "tls.crt" "tls.key") | nindent 14 }}
        {{- if .Values.nodes.enabled }}
        - name: setup
          projected:
            defaultMode: 288
            sources:
              {{- include "millrace.keys" (list $auth "admin-password" "workers-password") | nindent 14 }}
              {{- include "millrace.keys" (list $nodeTLS "ca.crt") | nindent 14 }}
        {{- end }}
        - name: secrets
          projected:
            defaultMode: 288
            sources:
              {{- if .Values.nodes.enabled }}
              {{- include "millrace.keys" (list $auth "workers-password") | nindent 14 }}
              {{- include "millrace.keys" (list $nodeTLS "ca.crt") | nindent 14 }}
              {{- end }}
              {{- with .Values.kafka.tls.caSecret }}
              {{- include "millrace.keys" (list . "ca.crt") | nindent 14 }}
              {{- end }}
              {{- with .Values.kafka.tls.clientSecret }}
              {{- include "millrace.keys" (list . "tls.crt" "tls.key") | nindent 14 }}
              {{- end }}
              {{- with .Values.kafka.sasl.passwordSecret }}
              {{- include "millrace.keys" (list . "password") | nindent 14 }}
              {{- end }}
        {{- with $values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
---
{{ include "millrace.companions" (list . "worker" (dict "admin" 9640)) }}
{{- with $files }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-pipelines
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "millrace.labels" $ | nindent 4 }}
data: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
