# Turns leasehold.yaml, sidecar.yaml and nginx-cache.conf into their form for a cache whose use nginx reports, and whose files a
# separate janitor deletes:  sed -E -f Config/helpers/reported.sed Config/leasehold.yaml
/^ *(root:|unit: uploads|dav_access|access_log off;)/d
s/^( *)#(syslog:|strip:|subscribers:|log_format|access_log|error_log)/\1\2/
