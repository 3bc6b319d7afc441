# For scripts to source: if the environment names a proxy, requests to this machine go past it. Downloads still use the proxy.
#
# A second call changes nothing, because SwiftPM compiles some packages again when a variable has changed.
exempt_loopback() {
  local loopback=localhost,127.0.0.1,127.0.0.0/8,::1
  local exempt=${no_proxy:-${NO_PROXY:-}}
  if [ -z "${http_proxy:-}${https_proxy:-}${all_proxy:-}${HTTP_PROXY:-}${HTTPS_PROXY:-}${ALL_PROXY:-}" ]; then return; fi
  # The star means all hosts only if it stands alone.
  if [[ $exempt != '*' && $exempt != *"$loopback" ]]; then exempt=${exempt:+$exempt,}$loopback; fi
  export no_proxy=$exempt
  export NO_PROXY=$exempt
}
exempt_loopback
