# What the examples share; each begins with:  . "$(dirname "${BASH_SOURCE[0]}")/common.bash" PACKAGES
#
# A temporary folder ($work) that goes away at the end (KEEP=1 leaves it), background processes that end with the script,
# a build of leasehold ($LEASEHOLD: one that is built already), and a TLS node with the sidecar.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
repository=$PWD
example=${0##*/}
Config/helpers/check-linux "Examples/$example"
. Config/no-proxy.bash
start=$(date +%s%N)

# ---- telling ---------------------------------------------------------------------------------------------------------
elapsed() { local ms=$((($(date +%s%N) - start) / 1000000)); printf '%3d.%01d s' $((ms / 1000)) $((ms % 1000 / 100)); }
tell() { printf '%s  %s\n' "$(elapsed)" "$*"; }
detail() { while IFS= read -r line; do printf '           %s\n' "$line"; done <<<"$*"; }
die() { printf '%s: %s\n' "$example" "$*" >&2; exit 1; }

# ---- cleaning up -----------------------------------------------------------------------------------------------------
work=$(mktemp -d "${TMPDIR:-/tmp}/leasehold.XXXXXX")
pids=()
at_end() { :; }               # what an example has to clean up itself
cleanup() {
  local status=$?
  trap - EXIT INT TERM
  if [ "$status" -ne 0 ] && [ "$status" -ne 130 ]; then
    for log in "$work"/*.log; do
      [ -s "$log" ] && { printf -- '---- %s\n' "${log##*/}"; tail -n 15 "$log"; } >&2
    done
  fi
  at_end || true
  for pid in "${pids[@]}"; do kill "$pid" 2>/dev/null || true; done
  for pid in "${pids[@]}"; do wait "$pid" 2>/dev/null || true; done
  if [ -n "${KEEP:-}" ]; then echo "kept: $work"; else rm -rf "$work"; fi
  exit "$status"
}
trap cleanup EXIT
trap 'exit 130' INT TERM

background() { local log=$1; shift; "$@" >"$work/$log.log" 2>&1 & pids+=($!); }

# Waits until a command succeeds: readiness is observed, never assumed. The seconds are those of an idle machine; a busy one gets
# ten times as many.
await() {
  local what=$1 seconds=$((10 * $2)) deadline; shift 2
  deadline=$((SECONDS + seconds))
  until "$@" >/dev/null 2>&1; do
    [ "$SECONDS" -lt "$deadline" ] || die "$what did not happen within $seconds s"
    sleep 0.25
  done
}
timed() { local from; from=$(date +%s%N); "$@"; seconds=$(awk "BEGIN { printf \"%.1f\", ($(date +%s%N) - $from) / 1e9 }"); }
free_port() { "$leasehold" free-port; }

# The two kinds of progress, which get the build's log. Only of a first build is it known how much there is to do.
last_compiled() { sed -nE 's/^\[[0-9/]+\] Compiling ([^ ]+).*/compiled \1/p' "$1" | tail -n 1; }
share_compiled() { Config/helpers/build-progress .build-quick leasehold; }
progress=last_compiled

# watched_build NAME COMMAND…: a build, and its $progress: on one line of the terminal, or else a line every half minute.
watched_build() {
  local name=$1 pid state='' since=$SECONDS interval_seconds=30
  if [ -t 1 ]; then interval_seconds=5; fi
  "${@:2}" >"$work/$name.log" 2>&1 &
  pid=$!
  while kill -0 "$pid" 2>/dev/null; do
    if [ $((SECONDS - since)) -ge "$interval_seconds" ]; then
      since=$SECONDS
      state=$("$progress" "$work/$name.log") || state="the progress is unknown"
      [ -t 1 ] || tell "${state:-building}"
    fi
    if [ -t 1 ]; then printf '\r%s  %-50s' "$(elapsed)" "$state"; fi
    sleep 0.5
  done
  if [ -t 1 ]; then printf '\r%60s\r' ''; fi
  if wait "$pid"; then return; fi
  if ! Config/helpers/check-network "$work/$name.log"; then
    # The end of the log would bury that sentence.
    rm "$work/$name.log"
    exit 69
  fi
  sed -n '/error/p' "$work/$name.log" >&2
  die "the build failed"
}

# ---- installing and building -----------------------------------------------------------------------------------------
Config/install-packages "$1"
if [ -n "${LEASEHOLD:-}" ]; then
  leasehold=$(realpath --no-symlinks "$(command -v "$LEASEHOLD")")
else
  Config/helpers/check-swift
  Config/helpers/check-tmp
  if [ -x .build/release/leasehold ]; then
    tell "updating the optimized leasehold in .build/release"
    watched_build build Config/compile --product leasehold
    leasehold=$repository/.build/release/leasehold
  else
    tell "building leasehold without optimization: 4 to 12 minutes on two processors the first time, then seconds"
    detail "That program is for trying out. Config/package makes the fast one, in 10 to 25 minutes."
    leasehold=$repository/.build-quick/release/leasehold
    if [ ! -e "$leasehold" ] && command -v python3 >/dev/null; then
      progress=share_compiled watched_build build Config/compile --quick --product leasehold
    else
      watched_build build Config/compile --quick --product leasehold
    fi
  fi
  tell "built $("$leasehold" --version)"
fi
# Only after the build, because SwiftPM compiles some packages again when a variable has changed.
export PATH=$repository/.build-servers/usr/bin:$repository/.build-servers/usr/sbin:$PATH:/usr/sbin

# ---- a private CA, a TLS node, the sidecar ---------------------------------------------------------------------------
pki=$work/pki events=$work/events.sock hits=$work/hits.sock api=$work/api.sock
export LEASEHOLD_API=unix:$api

# start_node FLAG…: with what is the example's own, --cache above all.
start_node() {
  "$leasehold" pki init --dir "$pki" >/dev/null
  "$leasehold" pki issue --dir "$pki" --name node --server --client --host 127.0.0.1 --host localhost >/dev/null
  "$leasehold" pki issue --dir "$pki" --name operator --client >/dev/null
  client_port=$(free_port)
  background node "$leasehold" node --name n0 --data-dir "$work/node" \
    --listen-client-urls "https://127.0.0.1:$client_port" --advertise-client-urls "https://127.0.0.1:$client_port" \
    --cert-file "$pki/node.crt" --key-file "$pki/node.key" --client-cert-auth --trusted-ca-file "$pki/ca.crt" \
    --sidecar-api "unix:$api" --sidecar-events "$events" "$@"
  await "the node's health" 20 secure "https://127.0.0.1:$client_port/health"
  await "the sidecar's health" 20 sidecar http://sidecar/health
}
secure() { curl --silent --fail --cacert "$pki/ca.crt" --cert "$pki/operator.crt" --key "$pki/operator.key" "$@"; }
sidecar() { curl --silent --fail --unix-socket "$api" "$@"; }

# What the sidecar says, over its HTTP API.
entries() { sidecar "http://sidecar/v1/caches/$1" | sed -n "s/.*\"entries\":{[^}]*\"$2\":\([0-9]*\).*/\1/p"; }
renewals() { sidecar http://sidecar/metrics | awk '/^leasehold_renewals_total/ { n += $2 } END { print n + 0 }'; }
nothing_is_owed() { [ "$(entries "$1" evicting)" = 0 ]; }
is_subscribed() { "$leasehold" ls --subscribers | grep -q "^$1 .* true "; }

# start_janitor CACHE DIRECTORY FLAG…
start_janitor() {
  local cache=$1 root=$2; shift 2
  background janitor "$leasehold" janitor --cache "$cache" --root "$root" --events "$events" --name janitor "$@"
  janitor_pid=${pids[-1]}
  await "the janitor's subscription" 10 is_subscribed janitor
}
stop_janitor() {
  kill -TERM "$janitor_pid"
  await "the janitor's end" 5 janitor_has_stopped
  tell "the janitor's last words: $(tail -n 1 "$work/janitor.log")"
}
janitor_has_stopped() { ! kill -0 "$janitor_pid" 2>/dev/null; }

# ---- the build cache: stock nginx, told only where to log ------------------------------------------------------------
blobs=$work/blobs

# start_nginx CACHE [LOG]: WebDAV at $cache_url; files in $blobs/cache. Without a log file, it reports by syslog.
start_nginx() {
  local port log=${2:-syslog:server=unix:$hits,nohostname,tag=$1}
  port=$(free_port)
  cache_url=http://127.0.0.1:$port/cache
  mkdir -p "$blobs/cache" "$work/nginx"
  cat >"$work/nginx.conf" <<NGINX
daemon off; pid $work/nginx.pid; error_log $work/nginx-error.log warn; worker_processes 1;
$([ "$(id -u)" -ne 0 ] || echo 'user root;')
events { }
http {
  access_log off; client_body_temp_path $work/nginx/body; proxy_temp_path $work/nginx/proxy;
  fastcgi_temp_path $work/nginx/fastcgi; uwsgi_temp_path $work/nginx/uwsgi; scgi_temp_path $work/nginx/scgi;
  log_format leasehold '\$request_method \$status \$content_length \$uri';
  server {
    listen 127.0.0.1:$port;
    location /cache/ {
      root $blobs; dav_methods PUT DELETE; create_full_put_path on; client_max_body_size 100m;
      access_log $log leasehold;
    }
  }
}
NGINX
  background nginx nginx -e "$work/nginx-error.log" -c "$work/nginx.conf"
  await "nginx" 10 curl --silent --output /dev/null "http://127.0.0.1:$port/"
}
files() { find "$blobs/cache" -type f -not -path '*/.leasehold-trash/*' | wc -l; }
every_file_is_registered() { [ "$(entries "$1" live)" = "$(files)" ]; }
every_file_is_gone() { [ -z "$(find "$blobs/cache" -type f -print -quit)" ]; }
