# All that `--attach k8s:NAMESPACE` and `--like k8s:NAMESPACE` need. Apply it in that namespace, and
# add your user or group to the subjects. It grants no access to Secrets, and changes no object.
#
# Kubernetes cannot limit a port-forward to certain ports or requests. This Role gives access to
# every port of the pods, so protect their APIs with ACLs. swimnomad sends only GET requests.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: swimnomad-reader
rules:
  - apiGroups: [""]
    resources: [pods, services, configmaps, events]
    verbs: [get, list]
  - apiGroups: [""]
    resources: [pods/log]
    verbs: [get]
  - apiGroups: [""]
    resources: [pods/portforward]
    verbs: [get, create]
  - apiGroups: [apps]
    resources: [statefulsets, deployments, daemonsets]
    verbs: [list]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [list]
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: swimnomad-reader
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: swimnomad-reader
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: swimnomad-reader}
subjects:
  - {kind: ServiceAccount, name: swimnomad-reader}
