{{- if not (has (len .Values.servers) (list 3 5)) }}
{{- fail "servers: expected 3 or 5 entries, each with the address that branches reach (advertise)" }}
{{- end }}
{{- /* The first updated pod would never become ready alongside servers older than 0.7.0. Only the image's tag reveals their release. */}}
{{- range dig "spec" "template" "spec" "containers" list (lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name) }}
{{- if and (eq .name "ksd") (regexMatch `:v?0\.[1-6]\.0($|@)` .image) }}
{{- fail (printf "a rolling update from %s would stall, so nothing was changed. Upgrade to the chart and image of 0.7.0 first. Alternatively, take a backup, stop all key servers with 'kubectl -n %s delete statefulset %s --cascade=foreground', which keeps their volumes, and repeat this command" .image $.Release.Namespace $.Release.Name) }}
{{- end }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  serviceName: {{ .Release.Name }}-peers
  replicas: {{ len .Values.servers }}
  # No server becomes ready alone, so an ordered start would deadlock. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  # Lets cached DNS records of a restarted pod expire before the next pod is updated.
  minReadySeconds: 40
  selector:
    matchLabels: {{- include "quorate.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "quorate.labels" . | nindent 8 }}
      annotations:
        checksum/config: {{ include (print .Template.BasePath "/configmap.yaml") . | sha256sum }}
    spec:
      automountServiceAccountToken: false
      # A Service named ksd-api would otherwise set KSD_API_PORT.
      enableServiceLinks: false
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: {{ .Values.topologyKey }}
              labelSelector:
                matchLabels: {{- include "quorate.labels" . | nindent 18 }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 848
        runAsGroup: 848
        fsGroup: 848
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
        sysctls:
          - {name: net.ipv4.ip_unprivileged_port_start, value: "848"}
      containers:
        - name: ksd
          image: {{ quote .Values.image }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - {name: KSD_NODE_LISTEN, value: 0.0.0.0}
            # A subdirectory, because the root of the volume belongs to root.
            - {name: KSD_NODE_DATA_DIR, value: /var/lib/quorate/data}
            - {name: KSD_NODE_BACKUP_KEY_FILE, value: /etc/quorate/backup.key}
            - {name: KSD_CLUSTER_LISTEN, value: 0.0.0.0}
            - {name: KSD_CLUSTER_ADVERTISE, value: "$(POD_NAME).{{ include "quorate.domain" . }}"}
            - {name: KSD_CLUSTER_PEERS, value: "{{ include "quorate.peers" . }}"}
            - {name: KSD_CLUSTER_BOOTSTRAP_SECRET_FILE, value: /etc/quorate/bootstrap.secret}
            - {name: KSD_API_LISTEN, value: 0.0.0.0}
            - {name: KSCTL_SERVER, value: /var/lib/quorate/data/ksd.sock}
            {{- range $name, $value := .Values.env }}
            - {name: {{ quote $name }}, value: {{ quote $value }}}
            {{- end }}
          ports:
            - {name: gdoi, containerPort: 848, protocol: UDP}
            - {name: raft, containerPort: 8481}
            - {name: join, containerPort: 8482}
            - {name: https, containerPort: 8443}
          # The probes use the Unix socket, because HTTPS starts only after the cluster has created its CA.
          startupProbe:
            exec: {command: [ksctl, show, livez]}
            periodSeconds: 5
            timeoutSeconds: 4
            failureThreshold: 60
          livenessProbe:
            exec: {command: [ksctl, show, livez]}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # The disruption budget counts ready pods, so a pod must not be ready before it counts towards a quorum.
          readinessProbe:
            exec: {command: [ksctl, show, voting]}
            periodSeconds: 5
            timeoutSeconds: 4
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/quorate}
            - {name: config, mountPath: /etc/quorate/ksd.conf, subPathExpr: "$(POD_NAME).conf", readOnly: true}
            - {name: secrets, mountPath: /etc/quorate/node.key, subPathExpr: "$(POD_NAME).key", readOnly: true}
            - {name: secrets, mountPath: /etc/quorate/backup.key, subPath: backup.key, readOnly: true}
            - {name: secrets, mountPath: /etc/quorate/bootstrap.secret, subPath: bootstrap.secret, readOnly: true}
      volumes:
        - name: config
          configMap: {name: {{ .Release.Name }}, defaultMode: 288} # 0440
        - name: secrets
          secret:
            secretName: {{ .Values.secretName | default .Release.Name }}
            defaultMode: 288 # 0440
            # Listed so that Kubernetes reports a missing key by name.
            items:
              - {key: bootstrap.secret, path: bootstrap.secret}
              - {key: backup.key, path: backup.key}
              {{- range $i, $_ := .Values.servers }}
              - {key: {{ $.Release.Name }}-{{ $i }}.key, path: {{ $.Release.Name }}-{{ $i }}.key}
              {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
