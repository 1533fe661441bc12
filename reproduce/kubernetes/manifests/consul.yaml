# Three Consul servers. A pod is ready as soon as its API listens.
apiVersion: v1
kind: ConfigMap
metadata: {name: consul}
data:
  server.hcl: |
    server               = true
    bootstrap_expect     = 3
    data_dir             = "/data"
    retry_join           = ["consul"]
    retry_interval       = "2s"
    disable_update_check = true
    disable_host_node_id = true
---
apiVersion: v1
kind: Service
metadata: {name: consul}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: consul}
  ports: [{name: gossip, port: 8301}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: consul}
spec:
  serviceName: consul
  replicas: 3
  minReadySeconds: 10
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: consul}}
  template:
    metadata: {labels: {app: consul}}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      containers:
        - name: consul
          image: test/consul:1
          imagePullPolicy: Never
          resources: {requests: {cpu: 40m}}
          args: [agent, -config-dir=/config, -advertise=$(POD_IP), -client=0.0.0.0]
          env:
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
          ports:
            - {name: http, containerPort: 8500}
            - {name: gossip-tcp, containerPort: 8301}
            - {name: gossip-udp, containerPort: 8301, protocol: UDP}
          readinessProbe: {tcpSocket: {port: http}, periodSeconds: 1}
          volumeMounts:
            - {name: config, mountPath: /config}
            - {name: data, mountPath: /data, subPathExpr: $(NAMESPACE)/$(POD)}
      volumes:
        - {name: config, configMap: {name: consul}}
        - {name: data, hostPath: {path: /run/volumes, type: DirectoryOrCreate}}
