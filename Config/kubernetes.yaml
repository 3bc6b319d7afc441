# A build cache in one pod: nginx serves the files, and the node learns from the kernel which of them are used and deletes the
# others. Only nginx's port and the node's metrics (2381) leave the pod.
# docs/containers.md has the commands.
apiVersion: v1
kind: ConfigMap
metadata:
  name: build-cache
  labels: {app: build-cache}
data:
  node.yaml: |
    name: n0
    data-dir: /var/lib/leasehold/node
    listen-client-urls: unix:///run/leasehold/etcd.sock
    advertise-client-urls: unix:///run/leasehold/etcd.sock
    auto-compaction-retention: 1h
    listen-metrics-urls: http://0.0.0.0:2381        # metrics, health checks and a page; no clients
    sidecar:
      api: unix:/run/leasehold/api.sock
      events: /run/leasehold/events.sock
      caches:
        ccache:
          root: /var/cache/leasehold/ccache
          unit: uploads
          ttl: 7d
          size: {free: 10%, free-inodes: 5%}
  # Config/nginx-cache.conf without its comments, on all addresses. A test fails when the two differ. It has no password, so every
  # pod that the NetworkPolicy admits can replace cached objects. For a password, add that file's `limit_except`.
  default.conf: |
    server {
      listen 8080;
      client_body_temp_path /var/cache/leasehold/arriving;   # on the cache's disk, so that an upload is written once
      set $leasehold_call "$request_method $uri";
      if ($leasehold_call ~ "(?s)^DELETE .*/$") { return 403; }
      location = /healthz { return 204; access_log off; }
      location /cache/.leasehold- { return 403; }
      location /cache/ {
        alias /var/cache/leasehold/ccache/;
        dav_methods PUT DELETE;
        dav_access user:rw group:rw all:r;
        create_full_put_path on;
        client_max_body_size 500m;
        open_file_cache off;
        access_log off;
        if ($request_method = PROPFIND) {
          return 207 '<?xml version="1.0"?>
            <D:multistatus xmlns:D="DAV:"><D:response><D:href>/cache/</D:href><D:propstat>
              <D:prop><D:getlastmodified>Thu, 01 Jan 1970 00:00:00 GMT</D:getlastmodified>
                <D:resourcetype><D:collection/></D:resourcetype></D:prop>
              <D:status>HTTP/1.1 200 OK</D:status>
            </D:propstat></D:response></D:multistatus>';
        }
      }
    }
---
# Where the cache's clients go.
apiVersion: v1
kind: Service
metadata:
  name: build-cache
  labels: {app: build-cache}
spec:
  publishNotReadyAddresses: true    # nginx serves while the node restarts; the node then adopts the new files
  selector: {app: build-cache}
  ports:
    - {name: http, port: 80, targetPort: http}
---
# Gives the pod its name in the DNS, build-cache-0.build-cache-pods, under which Prometheus finds the metrics.
apiVersion: v1
kind: Service
metadata:
  name: build-cache-pods
  labels: {app: build-cache}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: build-cache}
  ports:
    - {name: metrics, port: 2381, targetPort: metrics}
---
# Who may reach the cache.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: build-cache
  labels: {app: build-cache}
spec:
  podSelector: {matchLabels: {app: build-cache}}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {}     # the pods of this namespace
        # - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: ci}}
    - ports: [{port: 2381}]   # metrics and health checks, from anywhere
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: build-cache
  labels: {app: build-cache}
spec:
  serviceName: build-cache-pods
  replicas: 1                 # a cache on one disk
  selector:
    matchLabels: {app: build-cache}
  template:
    metadata:
      labels: {app: build-cache}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "2381"}
    spec:
      automountServiceAccountToken: false
      securityContext:        # one user for all: the node deletes what nginx has written
        runAsUser: 101
        runAsGroup: 101
        fsGroup: 101
        fsGroupChangePolicy: OnRootMismatch   # or the kubelet changes every cached file at each start
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        - name: folders
          image: &nginx nginxinc/nginx-unprivileged:stable   # nginx starts without Leasehold's image
          imagePullPolicy: IfNotPresent
          command: [sh, -c, "rm -rf /data/cache/arriving && mkdir -p /data/cache/ccache /data/node"]
          resources:
            requests: {cpu: 1m, memory: 4Mi}
            limits: {memory: 32Mi}
          securityContext: &hardened
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
      containers:
        - name: leasehold
          image: leasehold:0.13.0
          imagePullPolicy: IfNotPresent
          command: [leasehold, node, --config-file, /etc/leasehold/config/node.yaml]
          ports:
            - {name: metrics, containerPort: 2381}
          startupProbe:       # reading ten million leases takes some seconds
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
            failureThreshold: 150
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 10
            failureThreshold: 3
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          resources:          # for a million entries
            requests: {cpu: 100m, memory: 512Mi}
            limits: {memory: 2Gi}
          securityContext: *hardened
          volumeMounts:
            - {name: data, mountPath: /var/lib/leasehold/node, subPath: node}
            - {name: data, mountPath: /var/cache/leasehold, subPath: cache}
            - {name: sockets, mountPath: /run/leasehold}
            - {name: config, mountPath: /etc/leasehold/config, readOnly: true}
        - name: nginx
          image: *nginx
          imagePullPolicy: IfNotPresent
          ports:
            - {name: http, containerPort: 8080}
          readinessProbe:
            httpGet: {path: /healthz, port: http}
          resources:
            requests: {cpu: 100m, memory: 64Mi}
            limits: {memory: 1Gi}
          securityContext: *hardened
          volumeMounts:
            - {name: data, mountPath: /var/cache/leasehold, subPath: cache}
            - {name: temporary, mountPath: /tmp}
            - {name: config, mountPath: /etc/nginx/conf.d, readOnly: true}
      volumes:
        - name: sockets
          emptyDir: {medium: Memory}
        - name: temporary
          emptyDir: {}
        - name: config
          configMap: {name: build-cache}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 100Gi}
