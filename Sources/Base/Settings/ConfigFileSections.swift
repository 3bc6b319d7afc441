/// The sections of etcd's config file: the flag for each of their keys. The name of a nested section contains both
/// names, separated by a dot.
enum ConfigFileSections {
  static let keys: [String: [String: String]] = [
    "client-transport-security": [
      "cert-file": "cert-file", "key-file": "key-file", "client-cert-file": "client-cert-file",
      "client-key-file": "client-key-file", "client-cert-auth": "client-cert-auth",
      "trusted-ca-file": "trusted-ca-file", "client-crl-file": "client-crl-file",
      "crl-file": "client-crl-file", "auto-tls": "auto-tls", "allowed-hostname": "client-cert-allowed-hostname",
      "client-cert-allowed-hostname": "client-cert-allowed-hostname", "ca-file": "ca-file",
    ],
    "peer-transport-security": [
      "cert-file": "peer-cert-file", "key-file": "peer-key-file", "client-cert-file": "peer-client-cert-file",
      "client-key-file": "peer-client-key-file", "client-cert-auth": "peer-client-cert-auth",
      // The sample file of etcd 3.3 uses this key.
      "peer-client-cert-auth": "peer-client-cert-auth",
      "trusted-ca-file": "peer-trusted-ca-file", "peer-crl-file": "peer-crl-file",
      "crl-file": "peer-crl-file", "auto-tls": "peer-auto-tls",
      "skip-client-san-verification": "peer-skip-client-san-verification", "allowed-cn": "peer-cert-allowed-cn",
      "allowed-hostname": "peer-cert-allowed-hostname", "ca-file": "peer-ca-file",
    ],
    "socket-options": ["reuse-port": "socket-reuse-port", "reuse-address": "socket-reuse-address"],
    "discovery-config": ["token": "discovery-token"],
    "discovery-config.client": [
      "endpoints": "discovery-endpoints", "dial-timeout": "discovery-dial-timeout",
      "request-timeout": "discovery-request-timeout", "keepalive-time": "discovery-keepalive-time",
      "keepalive-timeout": "discovery-keepalive-timeout",
    ],
    "discovery-config.client.secure": [
      "cert": "discovery-cert", "key": "discovery-key", "cacert": "discovery-cacert",
      "insecure-transport": "discovery-insecure-transport",
      "insecure-skip-tls-verify": "discovery-insecure-skip-tls-verify",
    ],
    "discovery-config.client.auth": ["username": "discovery-user", "password": "discovery-password"],
  ]
}
