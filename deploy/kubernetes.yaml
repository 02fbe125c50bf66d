# Three nodes on an existing PostgreSQL server, and two Python workers. Replace both images with your own.
# For a TypeScript worker, replace the Python worker's command and probe.
# This file is validated against the schemas of Kubernetes 1.30 and 1.37, but has not been run on a cluster.
# A new node becomes ready only after another node has connected to it. So if the cluster port is blocked,
# a rolling update stops at the first new node. See docs/cluster.md.
#
#   kubectl create secret generic leasehold --from-literal=url=postgres://… --from-literal=token=…
#   kubectl apply -f kubernetes.yaml
#   kubectl rollout status deploy/leasehold
#
# The workers start once they have their API key:
#
#   KEY=$(kubectl exec deploy/leasehold -- leasehold api-key create workers --role worker)
#   kubectl create secret generic leasehold-worker --from-literal=token="$KEY"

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
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65534
        runAsGroup: 65534
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: leasehold}
      volumes:
        - {name: tmp, emptyDir: {}}
      containers:
        - name: leasehold
          image: registry.example/leasehold:0.7.0
          command: [leasehold, serve]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
          # Adjust these to your load. There is no CPU limit, because throttling delays the renewal of leases.
          resources:
            requests: {cpu: "1", memory: 2Gi}
            limits: {memory: 2Gi}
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
          # A restart would discard an unfinished index. A node that cannot reach its store exits after store.wait_ms.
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
---
# Prometheus must scrape each node, including one that is not ready. prometheus.yml finds them through this Service.
apiVersion: v1
kind: Service
metadata:
  name: leasehold-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: leasehold}
  ports:
    - {name: http, port: 7420, targetPort: http}
---
# Only other nodes may connect to the cluster port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: leasehold
spec:
  podSelector:
    matchLabels: {app: leasehold}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 7420}]
    - ports: [{port: 7421}]
      from:
        - podSelector:
            matchLabels: {app: leasehold}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: leasehold
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app: leasehold}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: leasehold-worker
spec:
  replicas: 2
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels: {app: leasehold-worker}
  template:
    metadata:
      labels: {app: leasehold-worker}
    spec:
      # Longer than the worker's grace period of 25 s, so that it has time to return unfinished tasks.
      terminationGracePeriodSeconds: 60
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65534
        runAsGroup: 65534
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: leasehold-worker}
      volumes:
        - {name: tmp, emptyDir: {}}
      containers:
        - name: worker
          image: registry.example/your-application:1.0.0
          # --processes starts a supervisor, which replaces a frozen process. So the pod needs no liveness probe.
          command: [python, -m, leasehold, "work:worker", --processes, "1"]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
          # Adjust these to your load. There is no CPU limit, because throttling delays the renewal of leases.
          resources:
            requests: {cpu: 500m, memory: 512Mi}
            limits: {memory: 512Mi}
          env:
            - {name: LEASEHOLD_URL, value: "http://leasehold:7420"}
            - {name: LEASEHOLD_TOKEN, valueFrom: {secretKeyRef: {name: leasehold-worker, key: token}}}
          # A rollout stops an old worker only after a new one has registered with the server.
          startupProbe:
            exec:
              command:
                - python
                - -c
                - |
                  import socket, sys
                  from leasehold import Client
                  client = Client()
                  prefix = socket.gethostname() + "-"
                  page = client.call("list_workers")
                  while not any(worker["worker_instance_id"].startswith(prefix) for worker in page["items"]):
                      if not page.get("next"):
                          sys.exit("the worker has not registered")
                      page = client.call("list_workers", cursor=page["next"])
            periodSeconds: 5
            timeoutSeconds: 15
            failureThreshold: 120
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: leasehold-worker
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app: leasehold-worker}
