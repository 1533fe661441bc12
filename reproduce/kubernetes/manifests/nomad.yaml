# Three Nomad servers. A pod is ready once it knows a leader.
apiVersion: v1
kind: ConfigMap
metadata: {name: nomad}
data:
  server.hcl: |
    data_dir             = "/data"
    bind_addr            = "0.0.0.0"
    disable_update_check = true

    advertise {
      http = "{{ GetInterfaceIP \"eth0\" }}"
      rpc  = "{{ GetInterfaceIP \"eth0\" }}"
      serf = "{{ GetInterfaceIP \"eth0\" }}"
    }

    server {
      enabled          = true
      bootstrap_expect = 3

      server_join {
        retry_join     = ["nomad-0.nomad", "nomad-1.nomad", "nomad-2.nomad"]
        retry_interval = "2s"
      }
    }

    consul {
      auto_advertise   = false
      server_auto_join = false
      client_auto_join = false
    }
---
apiVersion: v1
kind: Service
metadata: {name: nomad}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: nomad}
  ports: [{name: gossip, port: 4648}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: nomad}
spec:
  serviceName: nomad
  replicas: 3
  minReadySeconds: 10
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: nomad}}
  template:
    metadata: {labels: {app: nomad}}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      containers:
        - name: nomad
          image: test/nomad:1
          imagePullPolicy: Never
          resources: {requests: {cpu: 40m}}
          args: [agent, -config=/config]
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
          ports:
            - {name: http, containerPort: 4646}
            - {name: gossip-tcp, containerPort: 4648}
            - {name: gossip-udp, containerPort: 4648, protocol: UDP}
          readinessProbe: {httpGet: {path: /v1/agent/health, port: http}, periodSeconds: 2}
          volumeMounts:
            - {name: config, mountPath: /config}
            - {name: data, mountPath: /data, subPathExpr: $(NAMESPACE)/$(POD)}
      volumes:
        - {name: config, configMap: {name: nomad}}
        - {name: data, hostPath: {path: /run/volumes, type: DirectoryOrCreate}}
