# Settings of leasehold-sidecar.service, for a cache whose leases are in an etcd cluster that exists. It takes the place of
# leasehold-node:  sudo systemctl disable --now leasehold-node && sudo systemctl enable --now leasehold-sidecar
# For a Leasehold cluster, `leasehold cluster attach NAME --service` writes this file.
# All settings are in `man leasehold-sidecar`.
endpoints: http://127.0.0.1:2379          # of all members: https://a:2379,https://b:2379
#cacert: /etc/leasehold/pki/ca.crt
#cert: /etc/leasehold/pki/client.crt
#key: /etc/leasehold/pki/client.key
data-dir: /var/lib/leasehold              # the positions in access logs

sidecar:
  api: unix:/run/leasehold/api.sock
  events: /run/leasehold/events.sock
  #syslog: /run/leasehold/hits.sock       # for uses that nginx reports: /etc/nginx/sites-available/leasehold
  #strip: [ccache=/cache/]                # what stands before the key in the URLs of those reports
  caches:
    ccache:
      root: /var/cache/leasehold/ccache   # the sidecar sees what is used in this folder, and deletes the rest
      unit: uploads        # every file is an entry, whatever its name; leave it out for a folder that is not a server's
      ttl: 7d
      size: {free: 5%, free-inodes: 5%}
      #subscribers: [janitor-ccache]      # for a cache without `root`: evictions wait for leasehold-janitor@ccache
