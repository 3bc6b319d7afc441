import CLibcrypto
import Glibc
import Synchronization

/// The side of a connection to which a certificate belongs.
package enum PeerRole: String, Hashable, Sendable {
  case client
  case server
}

/// The identity in a verified certificate.
package struct VerifiedPeer: Hashable, Sendable {
  /// etcd's user name, if authentication by certificate is enabled.
  package var commonName: String?
  package var dnsNames: [String]
  package var ipAddresses: [String]
  /// Upper-case hexadecimal.
  package var serial: String
  /// Seconds since 1970.
  package var notAfter: Int64

  package init(
    commonName: String? = nil, dnsNames: [String] = [], ipAddresses: [String] = [], serial: String = "",
    notAfter: Int64 = 0
  ) {
    self.commonName = commonName
    self.dnsNames = dnsNames
    self.ipAddresses = ipAddresses
    self.serial = serial
    self.notAfter = notAfter
  }
}

/// How revocation lists are applied.
package enum RevocationRule: String, Hashable, Sendable {
  /// Every certificate, intermediate authorities included, must be covered by a current list that its issuer has signed.
  /// Without such a list it is refused. The trusted authority itself needs none, but must not be on one.
  case strict
  /// Refuses the certificates on the list and accepts all others, as etcd does. Only serial numbers are compared; the
  /// signer and the age of the list do not matter.
  case listed
}

/// Why a peer is judged.
package enum TrustOccasion: Hashable, Sendable {
  /// The peer connects at this time (seconds since 1970).
  case arrival(Int64)
  /// The peer is connected, and the trusted certificates have changed. As in etcd, an expired certificate does not end
  /// an open connection.
  case review
}

/// The authorities and revocation lists that decide whether a peer is trusted. Immutable and shared by all threads;
/// libcrypto locks its internal caches. Create a new store when the files change.
package final class TrustStore: @unchecked Sendable {
  private let store: OpaquePointer
  /// Nil without lists.
  private let rule: RevocationRule?
  /// The entries of all lists, by serial number.
  private let revocationDates: [String: Int64]
  /// The lists as they were given; empty without any.
  package let revocationLists: [UInt8]
  /// Only used with the rule `strict`.
  private let strictLists: [RevocationList]
  package let authorities: [Certificate]
  private let authoritiesPEM: [UInt8]
  /// When the first of the lists expires (seconds since 1970); nil if there are none or their age does not matter.
  package let strictListsEnd: Int64?
  private let verdicts = Mutex(RecentVerdicts())

  /// Longer chains are refused without being parsed.
  private static let maxChainCertificates = 10
  private static let maxDepth: Int32 = 8

  /// - Parameters:
  ///   - caPEM: one or more certificates. As in etcd each one is trusted by itself, even if it is not a root.
  ///   - crlPEM: one or more lists, applied according to `rule`. Also read in their binary form, DER.
  ///   - caSource, crlSource: their names in error messages.
  package init(
    caPEM: [UInt8], crlPEM: [UInt8]? = nil, rule: RevocationRule = .strict, caSource: String = "CA file",
    crlSource: String = "CRL file"
  ) throws(PKIError) {
    authorities = try Certificate.parse(pem: caPEM, source: caSource)
    authoritiesPEM = caPEM
    let lists = try crlPEM.map { pem throws(PKIError) in try RevocationList.parse(pem, source: crlSource) }
    self.rule = lists == nil ? nil : rule
    revocationDates = (lists ?? []).reduce(into: [:]) { $0.merge($1.dates, uniquingKeysWith: max) }
    revocationLists = crlPEM ?? []
    strictLists = rule == .listed ? [] : lists ?? []
    strictListsEnd = strictLists.compactMap(\.nextUpdate).min()
    guard let new = X509_STORE_new() else { throw libraryFailure("make a trust store") }
    store = new
    for authority in authorities {
      guard X509_STORE_add_cert(new, authority.pointer) == 1 else { throw libraryFailure("trust \(authority.subject)") }
    }
    for list in lists ?? [] {
      guard X509_STORE_add_crl(new, list.pointer) == 1 else { throw libraryFailure("use a revocation list") }
    }
  }

  deinit { X509_STORE_free(store) }

  package static func load(
    caPath: String, crlPath: String? = nil, rule: RevocationRule = .strict
  ) throws(PKIError) -> TrustStore {
    let crl = try crlPath.map { path throws(PKIError) in try Files.readPEM(path) }
    return try TrustStore(
      caPEM: Files.readPEM(caPath), crlPEM: crl, rule: rule, caSource: caPath, crlSource: crlPath ?? "CRL file")
  }

  /// Refuses the certificates on these lists.
  package static func load(caPath: String, listed lists: [UInt8]) throws(PKIError) -> TrustStore {
    try TrustStore(caPEM: Files.readPEM(caPath), crlPEM: lists, rule: .listed, caSource: caPath)
  }

  /// The same authorities with the lists in this file.
  package func withLists(at path: String, rule: RevocationRule) throws(PKIError) -> TrustStore {
    try TrustStore(caPEM: authoritiesPEM, crlPEM: Files.readPEM(path), rule: rule, crlSource: path)
  }

  /// The same authorities. It refuses the certificates on these lists.
  package func withLists(_ lists: [UInt8]) throws(PKIError) -> TrustStore {
    try TrustStore(caPEM: authoritiesPEM, crlPEM: lists, rule: .listed)
  }

  /// Decides whether to trust a peer. Blocks for some 100 µs to verify signatures, so do not call it on an event loop.
  /// - Parameters:
  ///   - chainDER: the leaf first, then the peer's other certificates in any order.
  ///   - purpose: the role of the peer. A server's certificate must permit serverAuth, a client's clientAuth.
  ///   - hostName: the name under which the peer was reached. It must be among the alternative names; the common name
  ///     does not count.
  ///   - time: seconds since 1970.
  package func verify(
    chainDER: [[UInt8]], purpose role: PeerRole, hostName name: PeerName? = nil, at time: Int64 = currentUnixSeconds()
  ) -> Result<VerifiedPeer, TrustError> {
    verify(chainDER: chainDER, purpose: role, hostName: name, occasion: .arrival(time))
  }

  /// The same check, also for peers that are already connected. The result for new connections is cached within a
  /// second, for many clients that reconnect at once with the same certificate.
  package func verify(
    chainDER: [[UInt8]], purpose role: PeerRole, hostName name: PeerName? = nil, occasion: TrustOccasion
  ) -> Result<VerifiedPeer, TrustError> {
    guard case .arrival(let time) = occasion else { return judge(chainDER, role, name, occasion) }
    let question = RecentVerdicts.Question(chainDER: chainDER, role: role, name: name)
    if let peer = verdicts.withLock({ $0.peer(question, at: time) }) { return .success(peer) }
    let verdict = judge(chainDER, role, name, occasion)
    if case .success(let peer) = verdict { verdicts.withLock { $0.note(peer, question, at: time) } }
    return verdict
  }

  private func judge(
    _ chainDER: [[UInt8]], _ role: PeerRole, _ name: PeerName?, _ occasion: TrustOccasion
  ) -> Result<VerifiedPeer, TrustError> {
    guard let leafDER = chainDER.first else { return .failure(.noCertificate) }
    guard chainDER.count <= Self.maxChainCertificates else {
      return .failure(.malformed("a chain of \(chainDER.count) certificates"))
    }
    do throws(PKIError) {
      let leaf = try Certificate(der: leafDER)
      var others: [Certificate] = []
      for der in chainDER.dropFirst() { others.append(try Certificate(der: der)) }
      return verify(leaf, others, role, name, occasion)
    } catch {
      return .failure(.malformed("\(error)"))
    }
  }

  private func verify(
    _ leaf: Certificate, _ others: [Certificate], _ role: PeerRole, _ name: PeerName?, _ occasion: TrustOccasion
  ) -> Result<VerifiedPeer, TrustError> {
    if let name, !Self.isSafe(name) { return .failure(.wrongName(expected: name, found: Self.names(of: leaf))) }
    ERR_clear_error()
    defer { ERR_clear_error() }
    guard let context = X509_STORE_CTX_new(), let untrusted = leasehold_new_chain() else {
      return .failure(.internalFailure(takeLibraryError()))
    }
    defer {
      X509_STORE_CTX_free(context)
      leasehold_free_chain(untrusted)
    }
    for other in others where X509_up_ref(other.pointer) == 1 {
      if leasehold_push_certificate(untrusted, other.pointer) == 0 { X509_free(other.pointer) }
    }
    guard X509_STORE_CTX_init(context, store, leaf.pointer, untrusted) == 1,
      configure(context, role, name.map { Self.spelling(of: $0, in: leaf) }, occasion)
    else {
      return .failure(.internalFailure(takeLibraryError()))
    }
    guard X509_verify_cert(context) == 1 else {
      let code = X509_STORE_CTX_get_error(context)
      let culprit = X509_STORE_CTX_get_current_cert(context).flatMap { pointer -> Certificate? in
        X509_up_ref(pointer) == 1 ? Certificate(owning: pointer) : nil
      }
      return .failure(TrustError(code: code, leaf: leaf, culprit: culprit ?? leaf, role: role, name: name))
    }
    if let anchor = leasehold_anchor(context), strictLists.contains(where: { $0.revokes(anchor) }) {
      return .failure(.revoked(subject: Certificate.subject(of: anchor), serial: Certificate.serial(of: anchor)))
    }
    // As in etcd, every certificate that the peer has sent is checked.
    if rule == .listed, let revoked = ([leaf] + others).first(where: { revocationDates[$0.serial] != nil }) {
      return .failure(.revoked(subject: revoked.subject, serial: revoked.serial))
    }
    if leaf.isRevokedAsNamesake(by: revocationDates) {
      return .failure(.revoked(subject: leaf.subject, serial: leaf.serial))
    }
    let names = leaf.alternativeNames
    return .success(
      VerifiedPeer(
        commonName: leaf.commonName, dnsNames: names.dns, ipAddresses: names.ip, serial: leaf.serial,
        notAfter: leaf.notAfter))
  }

  private func configure(
    _ context: OpaquePointer, _ role: PeerRole, _ name: PeerName?, _ occasion: TrustOccasion
  ) -> Bool {
    let purpose = role == .client ? X509_PURPOSE_SSL_CLIENT : X509_PURPOSE_SSL_SERVER
    guard X509_STORE_CTX_set_purpose(context, purpose) == 1, let parameters = X509_STORE_CTX_get0_param(context) else {
      return false
    }
    X509_VERIFY_PARAM_set_depth(parameters, Self.maxDepth)
    var flags = UInt(X509_V_FLAG_PARTIAL_CHAIN)
    switch occasion {
    case .arrival(let time): X509_VERIFY_PARAM_set_time(parameters, time_t(time))
    case .review: flags |= UInt(X509_V_FLAG_NO_CHECK_TIME)
    }
    if rule == .strict {
      flags |= UInt(X509_V_FLAG_CRL_CHECK | X509_V_FLAG_CRL_CHECK_ALL)
      X509_STORE_CTX_set_verify_cb(context, excuseAnchor)
    }
    guard X509_VERIFY_PARAM_set_flags(parameters, flags) == 1 else { return false }
    switch name {
    case nil:
      return true
    case .dns(let host):
      X509_VERIFY_PARAM_set_hostflags(
        parameters, UInt32(X509_CHECK_FLAG_NEVER_CHECK_SUBJECT | X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS))
      return X509_VERIFY_PARAM_set1_host(parameters, host, host.utf8.count) == 1
    case .ip(let address):
      return X509_VERIFY_PARAM_set1_ip_asc(parameters, address) == 1
    }
  }

  /// libcrypto compares bytes. But a final dot does not change a name, and an IPv4 address equals its mapped form.
  private static func spelling(of name: PeerName, in leaf: Certificate) -> PeerName {
    let host = HostAddresses.canonical(name.description)
    let stated = leaf.alternativeNames
    switch name {
    case .dns: return .dns(stated.dns.first { HostAddresses.canonical($0) == host } ?? host)
    case .ip: return .ip(stated.ip.first { HostAddresses.canonical($0) == host } ?? host)
    }
  }

  /// libcrypto treats an empty host as "do not check" and a leading dot as "any subdomain".
  private static func isSafe(_ name: PeerName) -> Bool {
    switch name {
    case .dns(let host):
      PeerName.checkDNS(host.hasSuffix(".") ? String(host.dropLast()) : host, allowsWildcard: false) == nil
    case .ip(let address): PeerName.isAddress(address)
    }
  }

  static func names(of certificate: Certificate) -> [String] {
    let names = certificate.alternativeNames
    return names.dns + names.ip
  }
}
