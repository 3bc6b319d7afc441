import CLibcrypto
import Glibc

/// A certificate revocation list (RFC 5280, §5). Immutable once made.
package final class RevocationList: @unchecked Sendable {
  let pointer: OpaquePointer

  private init(owning pointer: OpaquePointer) { self.pointer = pointer }

  deinit { X509_CRL_free(pointer) }

  /// All lists in a file; at least one. They are PEM texts or, as for etcd, in the binary form DER.
  package static func parse(_ bytes: [UInt8], source: String) throws(PKIError) -> [RevocationList] {
    Files.isDER(bytes) ? try parse(der: bytes, source: source) : try parse(pem: bytes, source: source)
  }

  private static func parse(der: [UInt8], source: String) throws(PKIError) -> [RevocationList] {
    var found: [RevocationList] = []
    ERR_clear_error()
    let isWhole = der.withUnsafeBufferPointer { buffer in
      var position = buffer.baseAddress
      let end = buffer.baseAddress! + buffer.count
      while let place = position, place < end {
        guard let pointer = d2i_X509_CRL(nil, &position, end - place) else { return false }
        found.append(RevocationList(owning: pointer))
      }
      return true
    }
    guard isWhole else { throw damage(source) }
    return found
  }

  private static func damage(_ source: String) -> PKIError {
    .malformed(source: source, reason: "a damaged revocation list (\(takeLibraryError()))")
  }

  private static func parse(pem: [UInt8], source: String) throws(PKIError) -> [RevocationList] {
    let bio = MemoryBIO(pem)
    var found: [RevocationList] = []
    ERR_clear_error()
    while let pointer = PEM_read_bio_X509_CRL(bio.pointer, nil, refusePassphrase, nil) {
      found.append(RevocationList(owning: pointer))
    }
    let code = ERR_peek_last_error()
    let isEnd = leasehold_error_library(code) == ERR_LIB_PEM && leasehold_error_reason(code) == PEM_R_NO_START_LINE
    guard isEnd else { throw damage(source) }
    ERR_clear_error()
    guard !found.isEmpty else {
      throw .malformed(source: source, reason: "no revocation list in it (PEM or DER is expected)")
    }
    return found
  }

  package static func load(_ path: String) throws(PKIError) -> [RevocationList] {
    try parse(Files.readPEM(path), source: path)
  }

  package var pem: [UInt8] {
    let bio = MemoryBIO()
    PEM_write_bio_X509_CRL(bio.pointer, pointer)
    return bio.content
  }

  /// The number of certificates on the list.
  package var count: Int { Int(leasehold_revoked_count(pointer)) }

  /// The dates of the entries in seconds since 1970, by their serial numbers in upper-case hexadecimal.
  var dates: [String: Int64] {
    var dates: [String: Int64] = [:]
    for index in 0..<leasehold_revoked_count(pointer) {
      let entry = leasehold_revoked_at(pointer, index)
      let serial = Certificate.hexadecimal(X509_REVOKED_get0_serialNumber(entry))
      dates[serial] = Certificate.seconds(X509_REVOKED_get0_revocationDate(entry))
    }
    return dates
  }

  package func isSigned(by authority: Certificate) -> Bool {
    defer { ERR_clear_error() }
    return X509_CRL_verify(pointer, X509_get0_pubkey(authority.pointer)) == 1
  }

  /// When the list was signed (seconds since 1970).
  package var lastUpdate: Int64 { Certificate.seconds(X509_CRL_get0_lastUpdate(pointer)) }

  /// Whether the list names this certificate, which must be its issuer's.
  func revokes(_ certificate: OpaquePointer) -> Bool {
    var entry: OpaquePointer?
    return X509_CRL_get0_by_cert(pointer, &entry, certificate) == 1
  }

  /// When the list expires (seconds since 1970); nil if it does not say.
  package var nextUpdate: Int64? { X509_CRL_get0_nextUpdate(pointer).map { Certificate.seconds($0) } }

  /// Creates and signs a list with the entries of `old`, plus `added`, which has dates by serial numbers. Times are in
  /// seconds since 1970.
  static func make(
    issuer: Certificate, key: PrivateKey, keeping old: RevocationList?, adding added: [String: Int64], now: Int64,
    nextUpdate: Int64
  ) throws(PKIError) -> RevocationList {
    guard let new = X509_CRL_new() else { throw libraryFailure("make a revocation list") }
    let list = RevocationList(owning: new)
    let start = ASN1_TIME_set(nil, time_t(now - CertificateAuthority.backdatingSeconds))
    let end = ASN1_TIME_set(nil, time_t(nextUpdate))
    defer {
      ASN1_TIME_free(start)
      ASN1_TIME_free(end)
    }
    guard X509_CRL_set_version(new, 1) == 1,
      X509_CRL_set_issuer_name(new, X509_get_subject_name(issuer.pointer)) == 1,
      X509_CRL_set1_lastUpdate(new, start) == 1, X509_CRL_set1_nextUpdate(new, end) == 1,
      leasehold_add_crl_extension(new, issuer.pointer, NID_authority_key_identifier, "keyid:always") == 1
    else { throw libraryFailure("fill in a revocation list") }
    if let old { try list.copyEntries(of: old) }
    let known = old?.dates ?? [:]
    for (serial, date) in added where known[serial] == nil { try list.add(serial, at: date) }
    try list.setNumber(now)
    guard X509_CRL_sort(new) == 1, X509_CRL_sign(new, key.pointer, EVP_sha256()) > 0 else {
      throw libraryFailure("sign a revocation list")
    }
    return list
  }

  /// The CRL number must increase with each list (RFC 5280, §5.2.3), so the current time is used.
  private func setNumber(_ number: Int64) throws(PKIError) {
    guard let value = ASN1_INTEGER_new() else { throw libraryFailure("number a revocation list") }
    defer { ASN1_INTEGER_free(value) }
    guard ASN1_INTEGER_set_int64(value, number) == 1,
      X509_CRL_add1_ext_i2d(pointer, NID_crl_number, UnsafeMutableRawPointer(value), 0, 0) == 1
    else { throw libraryFailure("number a revocation list") }
  }

  private func copyEntries(of old: RevocationList) throws(PKIError) {
    for index in 0..<leasehold_revoked_count(old.pointer) {
      guard let copy = X509_REVOKED_dup(leasehold_revoked_at(old.pointer, index)),
        X509_CRL_add0_revoked(pointer, copy) == 1
      else { throw libraryFailure("copy a revocation") }
    }
  }

  private func add(_ serial: String, at date: Int64) throws(PKIError) {
    var number: OpaquePointer?
    guard BN_hex2bn(&number, serial) > 0 else { throw libraryFailure("read a serial number") }
    defer { BN_free(number) }
    let integer = BN_to_ASN1_INTEGER(number, nil)
    defer { ASN1_INTEGER_free(integer) }
    let time = ASN1_TIME_set(nil, time_t(date))
    defer { ASN1_TIME_free(time) }
    guard integer != nil, time != nil, let entry = X509_REVOKED_new() else { throw libraryFailure("make a revocation") }
    guard X509_REVOKED_set_serialNumber(entry, integer) == 1, X509_REVOKED_set_revocationDate(entry, time) == 1,
      X509_CRL_add0_revoked(pointer, entry) == 1
    else {
      X509_REVOKED_free(entry)
      throw libraryFailure("add a revocation")
    }
  }
}
