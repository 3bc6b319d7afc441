# Three members with mutual TLS, and a cache server whose sidecar attaches to them.
# docs/containers.md has the commands, which also make the Secrets and the ConfigMap callback-server.
apiVersion: v1
kind: ConfigMap
metadata: {name: leasehold}
data:
  member.yaml: |
    name: ${HOSTNAME}
    data-dir: /var/lib/leasehold
    initial-cluster:
      - leasehold-0=https://leasehold-0.leasehold:2380
      - leasehold-1=https://leasehold-1.leasehold:2380
      - leasehold-2=https://leasehold-2.leasehold:2380
    listen-peer-urls: https://0.0.0.0:2380
    initial-advertise-peer-urls: https://${HOSTNAME}.leasehold:2380
    listen-client-urls: https://0.0.0.0:2379,unix:///run/leasehold/etcd.sock
    advertise-client-urls: https://${HOSTNAME}.leasehold:2379
    listen-metrics-urls: http://0.0.0.0:2381
    auto-compaction-retention: 1h
    client-transport-security: {cert-file: /tls/tls.crt, key-file: /tls/tls.key, trusted-ca-file: /tls/ca.crt, client-cert-auth: true}
    peer-transport-security:
      {cert-file: /tls/tls.crt, key-file: /tls/tls.key, trusted-ca-file: /tls/ca.crt, client-cert-auth: true,
       allowed-cn: member, skip-client-san-verification: true}
    sidecar:
      api: unix:/run/leasehold/api.sock
      events: /run/leasehold/events.sock
      caches:
        blobs: {ttl: 7d, size: {high: 80GiB, free: 15%, free-inodes: 5%}}
---
apiVersion: v1
kind: Service
metadata: {name: leasehold}
spec:
  clusterIP: None
  publishNotReadyAddresses: true    # members find each other before they are ready
  selector: {app: leasehold}
  ports: [{name: client, port: 2379}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: leasehold}
spec: {maxUnavailable: 1, selector: {matchLabels: {app: leasehold}}}
---
# The server has no password, so each pod that reaches it can replace blobs.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: leasehold}
spec:
  podSelector: {matchExpressions: [{key: app, operator: In, values: [leasehold, blobs]}]}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {}     # the pods of this namespace
        # - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: ci}}
    - ports: [{port: 2381}]   # metrics and health checks, from anywhere
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: leasehold}
spec:
  serviceName: leasehold
  replicas: 3
  podManagementPolicy: Parallel     # the first member is not ready without a second
  selector: {matchLabels: {app: leasehold}}
  template:
    metadata:
      labels: {app: leasehold}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "2381"}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        fsGroup: 101
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {app: leasehold}}}
      containers:
        - name: leasehold
          image: leasehold:0.13.0
          args: [node, --config-file=/config/member.yaml]
          startupProbe: {httpGet: {path: /livez, port: 2381}, periodSeconds: 2, failureThreshold: 150}
          readinessProbe: {httpGet: {path: /readyz, port: 2381}, periodSeconds: 2, timeoutSeconds: 5}
          livenessProbe: {httpGet: {path: /livez, port: 2381}, timeoutSeconds: 5, failureThreshold: 6}
          resources:          # for a million entries
            requests: {cpu: 100m, memory: 512Mi}
            limits: {memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/leasehold}
            - {name: sockets, mountPath: /run/leasehold}
            - {name: config, mountPath: /config}
            - {name: tls, mountPath: /tls}
      volumes:
        - {name: sockets, emptyDir: {medium: Memory}}
        - {name: config, configMap: {name: leasehold}}
        - {name: tls, secret: {secretName: leasehold-member}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Gi}}}
---
apiVersion: v1
kind: Service
metadata: {name: blobs}
spec:
  publishNotReadyAddresses: true    # the pod is not ready while Leasehold is down, but the server serves
  selector: {app: blobs}
  ports: [{name: http, port: 80, targetPort: 8090}]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: blobs}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 100Gi}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: blobs}
spec:
  strategy: {type: Recreate}        # the blobs are on one disk
  selector: {matchLabels: {app: blobs}}
  template:
    metadata:
      labels: {app: blobs}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        fsGroup: 101          # for the volumes, and for Leasehold's sockets
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: leasehold     # not an init container: if that fails, the server never starts
          image: leasehold:0.13.0
          args:
            - sidecar
            - --name=blobs        # the next pod gets the events that have waited for this one
            - "--cache=blobs:callback=unix:/run/leasehold/callback.sock;disk=/data/blobs;\
              kinds=pipeline-cancel+confirm-timeout+confirm-resolved"
            - --endpoints=https://leasehold-0.leasehold:2379,https://leasehold-1.leasehold:2379,https://leasehold-2.leasehold:2379
            - --cacert=/tls/ca.crt
            - --cert=/tls/tls.crt
            - --key=/tls/tls.key
          readinessProbe: {exec: {command: [leasehold, ls, --subscribers]}, periodSeconds: 5, timeoutSeconds: 15}
          resources:
            requests: {cpu: 50m, memory: 256Mi}
            limits: {memory: 1Gi}
          securityContext: &hardened
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: state, mountPath: /var/lib/leasehold}
            - {name: blobs, mountPath: /data, readOnly: true}   # Leasehold only measures its free space
            - {name: sockets, mountPath: /run/leasehold}
            - {name: tls, mountPath: /tls}
        - name: server        # put your own server here
          image: python:3-slim
          command: [python3, /server/callback-server, --root=/data/blobs, --callback=/run/leasehold/callback.sock, --host=0.0.0.0]
          readinessProbe: {tcpSocket: {port: 8090}}
          resources: {requests: {cpu: 100m, memory: 128Mi}}
          securityContext: {<<: *hardened, runAsUser: 1000}
          volumeMounts:
            - {name: blobs, mountPath: /data}
            - {name: sockets, mountPath: /run/leasehold}
            - {name: server, mountPath: /server}
      volumes:
        - {name: blobs, persistentVolumeClaim: {claimName: blobs}}
        - {name: state, emptyDir: {}}
        - {name: sockets, emptyDir: {medium: Memory}}
        - {name: server, configMap: {name: callback-server}}
        - {name: tls, secret: {secretName: leasehold-client, optional: true}}    # the server starts without it
