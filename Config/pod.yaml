# A cache server, and Leasehold as its sidecar. Other pods reach Leasehold's API with TLS.
# docs/containers.md has the commands, which also make the Secret and the ConfigMap callback-server.
apiVersion: v1
kind: ConfigMap
metadata: {name: cache}
data:
  leasehold.yaml: |
    name: n0
    data-dir: /var/lib/leasehold
    listen-client-urls: unix:///run/leasehold/etcd.sock
    advertise-client-urls: unix:///run/leasehold/etcd.sock
    listen-metrics-urls: http://0.0.0.0:2381
    auto-compaction-retention: 1h
    sidecar:
      api: 0.0.0.0:7379,unix:/run/leasehold/api.sock
      events: /run/leasehold/events.sock
      cert-file: /tls/tls.crt
      key-file: /tls/tls.key
      trusted-ca-file: /tls/ca.crt
      caches:
        blobs:
          ttl: 7d
          size: {high: 80GiB, free: 15%, free-inodes: 5%}
          callback:
            socket: unix:/run/leasehold/callback.sock
            disk: /data/blobs
            kinds: [pipeline-cancel, confirm-timeout, confirm-resolved]
---
apiVersion: v1
kind: Service
metadata: {name: cache}
spec:
  publishNotReadyAddresses: true    # the pod is not ready while Leasehold is down, but the server serves
  selector: {app: cache}
  ports:
    - {name: http, port: 80, targetPort: 8090}
    - {name: leasehold, port: 7379}
---
# The server has no password, so each pod that reaches it can replace blobs.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: cache}
spec:
  podSelector: {matchLabels: {app: cache}}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {}     # the pods of this namespace
        # - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: ci}}
    - ports: [{port: 2381}]   # metrics and health checks, from anywhere
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: cache}
spec:
  serviceName: cache
  selector: {matchLabels: {app: cache}}
  template:
    metadata:
      labels: {app: cache}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "2381"}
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
          args: [node, --config-file=/config/leasehold.yaml]
          startupProbe: {httpGet: {path: /readyz, port: 2381}, periodSeconds: 2, failureThreshold: 150}
          readinessProbe: {httpGet: {path: /readyz, port: 2381}, periodSeconds: 5, timeoutSeconds: 5}
          livenessProbe: {httpGet: {path: /livez, port: 2381}, timeoutSeconds: 5, failureThreshold: 6}
          resources:          # for a million entries
            requests: {cpu: 100m, memory: 512Mi}
            limits: {memory: 2Gi}
          securityContext: &hardened
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/leasehold}
            - {name: blobs, mountPath: /data, readOnly: true}   # Leasehold only measures its free space
            - {name: sockets, mountPath: /run/leasehold}
            - {name: config, mountPath: /config}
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
        - {name: sockets, emptyDir: {medium: Memory}}
        - {name: config, configMap: {name: cache, optional: true}}    # the server starts without Leasehold's files
        - {name: server, configMap: {name: callback-server}}
        - {name: tls, secret: {secretName: cache-tls, optional: true}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Gi}}}
    - metadata: {name: blobs}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 100Gi}}}
