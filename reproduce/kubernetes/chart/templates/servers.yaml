{{- $server := .Values.server }}
apiVersion: v1
kind: Service
metadata: {name: consul-server}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: consul}
  ports: [{name: gossip, port: 8301}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: consul-server
  labels:
    chart: consul-helm
    component: server
    heritage: {{ .Release.Service }}
    release: {{ .Release.Name }}
spec:
  serviceName: consul-server
  replicas: {{ $server.replicas }}
  podManagementPolicy: Parallel
  {{- with $server.updatePartition }}
  updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: {{ . }}}}
  {{- end }}
  selector: {matchLabels: {app: consul}}
  template:
    metadata:
      labels: {app: consul, release: {{ .Release.Name }}}
      {{- $checksum := include (print .Template.BasePath "/configuration.yaml") . | sha256sum }}
      annotations: {{ merge (dict "checksum" $checksum) $server.annotations | toJson }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      containers:
        - name: consul
          image: test/consul-with-shell:1
          imagePullPolicy: Never
          resources: {{ toJson $server.resources }}
          command:
            - sh
            - -ec
            - |
              {{ $server.beforeStart }}
              exec consul agent -advertise="$POD_IP" -config-dir=/config -config-dir=/extra
          env:
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
          ports:
            - {containerPort: 8500}
            - {containerPort: 8301}
            - {containerPort: 8301, protocol: UDP}
          readinessProbe:
            exec:
              command: [sh, -c, "curl -s 127.0.0.1:8500/v1/status/leader | grep -q :8300"]
            initialDelaySeconds: 5
            periodSeconds: 3
            timeoutSeconds: 5
          volumeMounts:
            - {name: config, mountPath: /config}
            - {name: extra, mountPath: /extra}
            - {name: data, mountPath: /consul/data}
      volumes:
        - {name: config, configMap: {name: consul-server}}
        - {name: extra, configMap: {name: consul-extra}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: {{ .Release.Namespace }}
        resources: {requests: {storage: 1Gi}}
