# A build cache with its sidecar in one pod: nginx serves and reports, the node keeps the leases, the janitor deletes. The
# sockets are on a volume that the containers share; only nginx's port and the node's metrics (2381) leave the pod.
#
#   Config/package image && podman build --file Config/Containerfile --tag REGISTRY/leasehold image
#   podman push REGISTRY/leasehold                                                            # and name it below
#   leasehold pki init --dir pki && leasehold pki issue --dir pki --name node --server --client --host 127.0.0.1
#   kubectl create secret tls leasehold-tls --cert=pki/node.crt --key=pki/node.key
#   kubectl create secret generic leasehold-ca --from-file=ca.crt=pki/ca.crt
#   kubectl apply -f Config/kubernetes.yaml
#
# After a change of the ConfigMap and another `kubectl apply`, the node and nginx take the new settings within two minutes,
# without a restart.
apiVersion: v1
kind: ConfigMap
metadata:
  name: build-cache
  labels: {app: build-cache}
data:
  node.yaml: |
    name: n0
    data-dir: /var/lib/leasehold/node
    listen-client-urls: https://127.0.0.1:2379
    advertise-client-urls: https://127.0.0.1:2379
    auto-compaction-retention: 1h
    client-transport-security:
      cert-file: /etc/leasehold/tls/tls.crt
      key-file: /etc/leasehold/tls/tls.key
      client-cert-auth: true
      trusted-ca-file: /etc/leasehold/ca/ca.crt
    listen-metrics-urls: http://0.0.0.0:2381        # metrics, health checks and a page; no clients
    sidecar:
      api: unix:/run/leasehold/api.sock
      events: /run/leasehold/events.sock
      syslog: /run/leasehold/hits.sock
      strip: [ccache=/cache/]
      caches:
        ccache: {ttl: 7d, window: 1h, register: on-hit, silence: 1d, size: {free: 10%}, subscribers: [janitor-ccache]}
  default.conf: |
    log_format leasehold '$request_method $status $content_length $uri';
    server {
      listen 8080;
      location = /healthz { return 204; access_log off; }
      location /cache/ {
        alias /var/cache/leasehold/ccache/;
        dav_methods PUT DELETE;
        create_full_put_path on;
        client_max_body_size 500m;
        access_log syslog:server=unix:/run/leasehold/hits.sock,nohostname,tag=ccache leasehold;
      }
    }
  # The kubelet replaces the files of a mounted folder by changing the link `..data`.
  reload: |
    last=$(readlink /etc/leasehold/config/..data)
    while sleep 5; do
      now=$(readlink /etc/leasehold/config/..data)
      if [ "$now" != "$last" ] && pkill --signal HUP --full '^(leasehold node|nginx: master)'; then last=$now; fi
    done
---
# Where the cache's clients go.
apiVersion: v1
kind: Service
metadata:
  name: build-cache
  labels: {app: build-cache}
spec:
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
      shareProcessNamespace: true   # for `reload`
      securityContext:        # one user for all: the janitor deletes what nginx has written
        runAsUser: 101
        runAsGroup: 101
        fsGroup: 101
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        - name: folders
          image: &image leasehold:latest
          command: [sh, -c, "mkdir -p /data/cache/ccache /data/node"]
          securityContext: &hardened
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
      containers:
        - name: leasehold
          image: *image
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
          resources:
            requests: {cpu: 100m, memory: 128Mi}
            limits: {memory: 2Gi}
          securityContext: *hardened
          volumeMounts:
            - {name: data, mountPath: /var/lib/leasehold/node, subPath: node}
            - {name: sockets, mountPath: /run/leasehold}
            - {name: config, mountPath: /etc/leasehold/config, readOnly: true}
            - {name: tls, mountPath: /etc/leasehold/tls, readOnly: true}
            - {name: ca, mountPath: /etc/leasehold/ca, readOnly: true}
        - name: janitor
          image: *image
          command: [leasehold, janitor, --cache, ccache, --root, /var/cache/leasehold/ccache, --events, /run/leasehold/events.sock]
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 256Mi}
          securityContext: *hardened
          volumeMounts:
            - {name: data, mountPath: /var/cache/leasehold, subPath: cache}
            - {name: sockets, mountPath: /run/leasehold}
        - name: reload
          image: *image
          command: [sh, /etc/leasehold/config/reload]
          resources:
            requests: {cpu: 1m, memory: 4Mi}
            limits: {memory: 32Mi}
          securityContext: *hardened
          volumeMounts:
            - {name: config, mountPath: /etc/leasehold/config, readOnly: true}
        - name: nginx
          image: nginxinc/nginx-unprivileged:stable
          ports:
            - {name: http, containerPort: 8080}
          readinessProbe:
            httpGet: {path: /healthz, port: http}
          securityContext: *hardened
          volumeMounts:
            - {name: data, mountPath: /var/cache/leasehold, subPath: cache}
            - {name: sockets, mountPath: /run/leasehold}
            - {name: temporary, mountPath: /tmp}
            - {name: config, mountPath: /etc/nginx/conf.d, readOnly: true}
      volumes:
        - name: sockets
          emptyDir: {medium: Memory}
        - name: temporary
          emptyDir: {}
        - name: config
          configMap: {name: build-cache}
        - name: tls
          secret: {secretName: leasehold-tls, defaultMode: 0440}
        - name: ca
          secret: {secretName: leasehold-ca}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 100Gi}
