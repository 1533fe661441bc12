# Three ingesters with the gossip layer and the ring of Loki, Mimir and Tempo; see examples/dskit.
apiVersion: v1
kind: Service
metadata: {name: gossip}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: dskit}
  ports: [{name: gossip, port: 7946}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: dskit}
spec:
  serviceName: gossip
  replicas: 3
  minReadySeconds: 10
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: dskit}}
  template:
    metadata: {labels: {app: dskit}}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      containers:
        - name: dskit
          image: test/dskit:1
          imagePullPolicy: Never
          resources: {requests: {cpu: 40m}}
          args:
            - -memberlist.join=dns+gossip:7946
            - -memberlist.rejoin-interval=10s
            - -memberlist.abort-if-join-fails=false
            - -ring.heartbeat-timeout=20s
          ports:
            - {name: http, containerPort: 3100}
            - {name: gossip, containerPort: 7946}
          readinessProbe: {httpGet: {path: /ring, port: http}, periodSeconds: 1}
