{{- define "quorate.labels" -}}
app.kubernetes.io/name: quorate
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "quorate.domain" -}}
{{ .Release.Name }}-peers.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "quorate.peers" -}}
{{- range $i, $_ := .Values.servers }}{{ if $i }},{{ end }}{{ $.Release.Name }}-{{ $i }}.{{ include "quorate.domain" $ }}{{ end }}
{{- end }}
