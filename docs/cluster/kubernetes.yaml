# Three nodes on an existing PostgreSQL server. docs/cluster.md explains the image.
#
#   kubectl create secret generic leasehold --from-literal=url=postgres://… --from-literal=token=…
#   kubectl apply -f kubernetes.yaml
#   kubectl exec deploy/leasehold -- leasehold cluster

apiVersion: apps/v1
kind: Deployment
metadata:
  name: leasehold
spec:
  replicas: 3
  minReadySeconds: 5
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels: {app: leasehold}
  template:
    metadata:
      labels: {app: leasehold}
    spec:
      # The node lingers by itself, so it needs no preStop hook.
      terminationGracePeriodSeconds: 40
      containers:
        - name: leasehold
          image: registry.example/leasehold:0.5.0
          command: [leasehold, serve]
          ports:
            - {name: http, containerPort: 7420}
            - {name: cluster, containerPort: 7421}
          env:
            - {name: LEASEHOLD_STORE__KIND, value: "postgres"}
            - {name: LEASEHOLD_STORE__POSTGRES__URL, valueFrom: {secretKeyRef: {name: leasehold, key: url}}}
            - {name: LEASEHOLD_HTTP__LISTEN, value: "0.0.0.0:7420"}
            - {name: LEASEHOLD_HTTP__TOKEN, valueFrom: {secretKeyRef: {name: leasehold, key: token}}}
            - {name: LEASEHOLD_CLUSTER__LISTEN, value: "0.0.0.0:7421"}
            - {name: LEASEHOLD_LOG__FORMAT, value: "json"}
          # The port is closed while the node waits for its store, and while it upgrades an old one, which may take hours.
          # A restart would begin that anew. A node that cannot reach its store ends by itself after store.wait_ms.
          startupProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 1
            failureThreshold: 86400
          livenessProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
---
# Nodes call each other at their pods' addresses, so the Service has only the public port.
apiVersion: v1
kind: Service
metadata:
  name: leasehold
spec:
  selector: {app: leasehold}
  ports:
    - {name: http, port: 7420, targetPort: http}
