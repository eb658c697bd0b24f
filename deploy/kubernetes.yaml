# Three nodes and their continuous backup. Clients use http://tercet:5984.
#
# Build the image from the Dockerfile, and write its name, the cluster's name and your bucket below. Then:
#
#   kubectl create secret generic tercet --from-literal=admin="anna:$(openssl rand -hex 12)" --from-literal=secret="$(openssl rand -hex 32)"
#   kubectl create secret generic tercet-backup --from-literal=key-id=… --from-literal=secret=…
#   kubectl apply -f kubernetes.yaml
#
# A later `kubectl apply` restarts no node. docs/operating/growing.md says how to update the pods.
# After a lost disk, delete the pod and its PersistentVolumeClaim. Never give a node a volume from a snapshot.
# A change of `replicas` changes no membership: see docs/operating/members.md.

apiVersion: v1
kind: Service
metadata:
  name: tercet
spec:
  selector: { app: tercet }
  ports: [{ name: http, port: 5984 }]
---
apiVersion: v1
kind: Service
metadata:
  name: tercet-peers
spec:
  clusterIP: None
  # A node becomes ready only after it has reached its peers by these names.
  publishNotReadyAddresses: true
  selector: { app: tercet }
  ports: [{ name: http, port: 5984 }]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: tercet
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: tercet }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: tercet
spec:
  serviceName: tercet-peers
  replicas: 3
  # After a full stop, the first node is not ready without a second one.
  podManagementPolicy: Parallel
  # With Parallel, a rolling update deletes a healthy pod while another one is down, and ignores the disruption budget.
  updateStrategy:
    type: OnDelete
    # Without this, Kubernetes refuses the file for a StatefulSet that has had rolling updates.
    rollingUpdate: null
  selector:
    matchLabels: { app: tercet }
  template:
    metadata:
      labels: { app: tercet }
    spec:
      # The variables of these services would begin with TERCET_, like the options of a node.
      enableServiceLinks: false
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        seccompProfile: { type: RuntimeDefault }
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app: tercet }
      containers:
        - name: tercet
          image: registry.example/tercet
          args:
            - serve
            # Give each cluster a name of its own. It cannot change later.
            - --cluster=eu1
            # Without a common region, each node acknowledges writes to multi-leader databases with its own disk alone.
            - --region=main
            - --peers=tercet-0=http://tercet-0.tercet-peers:5984,tercet-1=http://tercet-1.tercet-peers:5984,tercet-2=http://tercet-2.tercet-peers:5984
          env:
            - name: TERCET_NODE
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: TERCET_ADMIN
              valueFrom: { secretKeyRef: { name: tercet, key: admin } }
            - name: TERCET_SECRET
              valueFrom: { secretKeyRef: { name: tercet, key: secret } }
            # Lookups of missing pods can be slow, and must not delay the others.
            - name: UV_THREADPOOL_SIZE
              value: "16"
          ports: [{ name: http, containerPort: 5984 }]
          # A node verifies all its files before it answers. This allows half an hour for that.
          startupProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 360
          livenessProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 2
            timeoutSeconds: 2
          # The Service stops sending requests before the node closes its port.
          lifecycle:
            preStop:
              exec: { command: [sleep, "5"] }
          resources:
            requests: { cpu: "1", memory: 4Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
      volumes: [{ name: tmp, emptyDir: {} }]
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 50Gi }
---
# Only this pod has the key of the backups.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: tercet-backup
spec:
  replicas: 1
  # Of two commands that write to one place, one stops.
  strategy: { type: Recreate }
  selector:
    matchLabels: { app: tercet-backup }
  template:
    metadata:
      labels: { app: tercet-backup }
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: backup
          image: registry.example/tercet
          args:
            - backup
            - s3://backups/eu1
            - --every=1m
            - --keep=30d
            - --url=http://tercet:5984
            - --s3-endpoint=https://s3.example.com
            - --s3-region=eu-central-1
          env:
            - name: TERCET_ADMIN
              valueFrom: { secretKeyRef: { name: tercet, key: admin } }
            - name: TERCET_S3_KEY_ID
              valueFrom: { secretKeyRef: { name: tercet-backup, key: key-id } }
            - name: TERCET_S3_SECRET
              valueFrom: { secretKeyRef: { name: tercet-backup, key: secret } }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts: [{ name: tmp, mountPath: /tmp }]
      volumes: [{ name: tmp, emptyDir: {} }]
