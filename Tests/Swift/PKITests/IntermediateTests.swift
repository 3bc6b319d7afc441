import PKI
import Testing

/// A root, an intermediate authority and its client. Each authority has a revocation list.
private struct Chain {
  let shop: Workshop
  let root: CertificateAuthority
  let middle: CertificateAuthority
  /// As the client sends it.
  let sent: [[UInt8]]

  init() throws {
    shop = try Workshop()
    let ec = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
    try shop.write(
      "ca.ext",
      "basicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign,cRLSign\nsubjectKeyIdentifier=hash\n"
        + "authorityKeyIdentifier=keyid\n")
    for folder in ["root", "middle"] { try shop.makeFolder(folder) }
    try shop.run(
      ["req", "-x509"] + ec + ["-keyout", "root/ca.key", "-out", "root/ca.crt", "-days", "99", "-subj", "/CN=root"])
    try shop.run(["req"] + ec + ["-keyout", "middle/ca.key", "-out", "middle.csr", "-subj", "/CN=middle"])
    try shop.run([
      "x509", "-req", "-in", "middle.csr", "-CA", "root/ca.crt", "-CAkey", "root/ca.key", "-CAcreateserial", "-days",
      "98", "-extfile", "ca.ext", "-out", "middle/ca.crt",
    ])
    root = try CertificateAuthority.load(directory: shop.file("root"))
    middle = try CertificateAuthority.load(directory: shop.file("middle"))
    sent = [try middle.issue(name: "client", purpose: .client, validDays: 9).certificate.der, middle.certificate.der]
    try root.renewRevocationList()
    try middle.renewRevocationList()
  }

  func list(_ authority: CertificateAuthority) throws -> [UInt8] { try shop.read(authority.revocationListPath) }

  /// The list in its binary form.
  func binaryList(_ authority: CertificateAuthority) throws -> [UInt8] {
    try shop.run(["crl", "-in", authority.revocationListPath, "-outform", "DER", "-out", "list.der"])
    return try shop.read("list.der")
  }

  /// The verdict on the client; nil if it is accepted.
  func verdict(
    trusting authorities: [CertificateAuthority], lists: [UInt8], rule: RevocationRule = .strict
  ) throws -> TrustError? {
    let bundle = try authorities.flatMap { try shop.read($0.certificatePath) }
    let store = try TrustStore(caPEM: bundle, crlPEM: lists, rule: rule)
    if case .failure(let error) = store.verify(chainDER: sent, purpose: .client) { return error }
    return nil
  }
}

@Suite("Revocation of intermediate authorities")
struct IntermediateTests {
  @Test("The strict rule wants a list for each certificate below the trusted one")
  func coverage() throws {
    let chain = try Chain()
    let (root, middle) = (try chain.list(chain.root), try chain.list(chain.middle))
    #expect(try chain.verdict(trusting: [chain.root], lists: root + middle) == nil)
    for (lists, issuer) in [(middle, "CN=root"), (root, "CN=middle")] {
      guard case .revocationUnknown(issuer, _)? = try chain.verdict(trusting: [chain.root], lists: lists) else {
        Issue.record("accepted without a list of \(issuer)")
        continue
      }
    }
    #expect(try chain.verdict(trusting: [chain.middle], lists: middle) == nil, "nobody vouches for a trusted authority")
  }

  @Test("A revoked intermediate authority is refused, also when the bundle contains it")
  func revocation() throws {
    let chain = try Chain()
    try chain.root.revoke(chain.middle.certificate)
    let lists = try chain.list(chain.root) + chain.list(chain.middle)
    let expected = TrustError.revoked(subject: "CN=middle", serial: chain.middle.certificate.serial)
    for bundle in [[chain.root], [chain.root, chain.middle], [chain.middle]] {
      for rule in [RevocationRule.strict, .listed] {
        #expect(try chain.verdict(trusting: bundle, lists: lists, rule: rule) == expected, "\(rule)")
      }
    }
  }

  @Test("Lists are read in DER too, several in one file")
  func binaryForm() throws {
    let chain = try Chain()
    let (root, middle) = (try chain.binaryList(chain.root), try chain.binaryList(chain.middle))
    #expect(try chain.verdict(trusting: [chain.root], lists: root + middle) == nil)
    try chain.root.revoke(chain.middle.certificate)
    #expect(try chain.verdict(trusting: [chain.root], lists: chain.binaryList(chain.root) + middle) != nil)
    for damaged in [Array(root.dropLast()), root + [0]] {
      #expect(throws: PKIError.self) { try RevocationList.parse(damaged, source: "list") }
    }
  }
}
