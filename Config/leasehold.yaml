# Settings of leasehold-node.service. After a change: sudo systemctl reload leasehold-node
# All of them are in `man leasehold-node`; /usr/share/doc/leasehold/examples/node.yaml is a node with TLS.
# yaml-language-server: $schema=/usr/share/leasehold/leasehold.schema.json
name: n0
data-dir: /var/lib/leasehold
# etcd's API, for the group leasehold. With http://127.0.0.1:2379, every user of this machine could change the leases.
listen-client-urls: unix:///run/leasehold/etcd.sock
advertise-client-urls: unix:///run/leasehold/etcd.sock
#listen-metrics-urls: http://127.0.0.1:2381     # /metrics, /sidecar/metrics and /health, for Prometheus
auto-compaction-retention: 1h       # old versions of keys count towards the quota until they are compacted

sidecar:
  api: unix:/run/leasehold/api.sock       # leasehold ls --api unix:/run/leasehold/api.sock
  events: /run/leasehold/events.sock      # evictions, for janitors and programs of your own
  #syslog: /run/leasehold/hits.sock       # for uses that nginx reports: /etc/nginx/sites-available/leasehold
  #strip: [ccache=/cache/]                # what stands before the key in the URLs of those reports
  caches:
    ccache:
      root: /var/cache/leasehold/ccache   # the node sees what is used in this folder, and deletes the rest
      unit: uploads        # every file is an entry, whatever its name; leave it out for a folder that is not a server's
      ttl: 7d              # evicted when unused for this long while the cache is in use
      # With less free space or fewer free inodes, the least recently used entries are deleted early.
      size: {free: 5%, free-inodes: 5%}
      #subscribers: [janitor-ccache]      # for a cache without `root`: evictions wait for leasehold-janitor@ccache
