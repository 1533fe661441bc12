# Three servers of swimnomad that find each other by the name of their headless service.
# `image` is what `docker build .` made, where the cluster can pull it; see ../README.md.
apiVersion: v1
kind: ConfigMap
metadata:
  name: swimnomad-servers
  labels: {app.kubernetes.io/name: swimnomad, app.kubernetes.io/component: server}
data:
  agent.hcl: |
    bind_addr = "0.0.0.0"
    data_dir  = "/var/lib/swimnomad"

    # A replaced pod has its old name at a new address. Leaving frees the name at once, and a
    # leader hands over first.
    leave_on_terminate = true

    advertise {
      http = "{{ GetInterfaceIP \"eth0\" }}"
      rpc  = "{{ GetInterfaceIP \"eth0\" }}"
      serf = "{{ GetInterfaceIP \"eth0\" }}"
    }

    server {
      enabled          = true
      bootstrap_expect = 3
      raft_protocol    = 3

      server_join {
        retry_join     = ["swimnomad-servers"]
        retry_interval = "5s"
      }
    }

    # A pod that crashed could not leave: its name is free once it is marked failed. Nomad's WAN
    # timings would take minutes for that.
    gossip {
      profile                = "lan"
      dead_node_reclaim_time = "1s"
      push_pull_interval     = "5s"
    }

    autopilot {
      server_stabilization_time = "2s"
    }
---
# Every server by one name, and each by its own. Not only the ready ones: nobody is ready before
# there is a leader, and there is no leader before they have found each other.
apiVersion: v1
kind: Service
metadata:
  name: swimnomad-servers
  labels: {app.kubernetes.io/name: swimnomad, app.kubernetes.io/component: server}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: swimnomad, app.kubernetes.io/component: server}
  ports:
    - {name: http, port: 4646, targetPort: http}
    - {name: rpc, port: 4647, targetPort: rpc}
    - {name: serf, port: 4648, targetPort: serf}
    - {name: serf-udp, port: 4648, targetPort: serf-udp, protocol: UDP}
---
# The HTTP API of the servers that are ready.
apiVersion: v1
kind: Service
metadata:
  name: swimnomad
  labels: {app.kubernetes.io/name: swimnomad, app.kubernetes.io/component: server}
spec:
  selector: {app.kubernetes.io/name: swimnomad, app.kubernetes.io/component: server}
  ports:
    - {name: http, port: 4646, targetPort: http}
---
# Evictions, such as a node drain, take one server at a time. A budget does not limit rolling
# updates: those wait for the readiness probe.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: swimnomad-servers
  labels: {app.kubernetes.io/name: swimnomad, app.kubernetes.io/component: server}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: swimnomad, app.kubernetes.io/component: server}
---
# Without ACLs and TLS, whoever reaches a port of an agent controls the cluster. Client nodes are
# covered too, because they forward requests. Probes and `kubectl port-forward` are not affected.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: swimnomad-servers
  labels: {app.kubernetes.io/name: swimnomad, app.kubernetes.io/component: server}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: swimnomad}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {swimnomad-api-client: "yes"}
      ports:
        - {port: http}
    - from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: swimnomad}
      ports:
        - {port: rpc}
        - {port: serf}
        - {port: serf-udp, protocol: UDP}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: swimnomad-server
  labels: {app.kubernetes.io/name: swimnomad, app.kubernetes.io/component: server}
spec:
  serviceName: swimnomad-servers
  replicas: 3
  # All at once, since none becomes ready alone. Updates still go one by one.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: swimnomad, app.kubernetes.io/component: server}
  template:
    metadata:
      labels: {app.kubernetes.io/name: swimnomad, app.kubernetes.io/component: server}
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 4646
        runAsGroup: 4646
        fsGroup: 4646
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: swimnomad, app.kubernetes.io/component: server}
      containers:
        - name: agent
          image: swimnomad
          args: [agent, --config, /etc/swimnomad]
          ports:
            - {name: http, containerPort: 4646}
            - {name: rpc, containerPort: 4647}
            - {name: serf, containerPort: 4648}
            - {name: serf-udp, containerPort: 4648, protocol: UDP}
          # A rolling update deletes the next pod as soon as this one is ready, so this one must
          # be a voter by then.
          readinessProbe:
            httpGet: {path: "/v1/agent/health?type=server&voter", port: http}
            periodSeconds: 2
            timeoutSeconds: 2
          # Independent of the leader: a restart would not bring one back.
          livenessProbe:
            httpGet: {path: /v1/regions, port: http}
            initialDelaySeconds: 15
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          resources:
            requests: {cpu: 100m, memory: 128Mi}
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /etc/swimnomad, readOnly: true}
            - {name: data, mountPath: /var/lib/swimnomad}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: config
          projected:
            sources:
              - configMap: {name: swimnomad-servers}
              # Gossip key, tokens, certificates: see ../README.md.
              - secret: {name: swimnomad-servers, optional: true}
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 1Gi}
