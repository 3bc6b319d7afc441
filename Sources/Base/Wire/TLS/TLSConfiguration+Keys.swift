import NIOSSL

extension TLSConfiguration {
  /// Accepts certificates with all kinds of keys that etcd accepts. BoringSSL's own lists leave out Ed25519 and P-521.
  mutating func acceptAllKeys() {
    verifySignatureAlgorithms = [
      .ecdsaSecp256R1Sha256, .ed25519, .rsaPssRsaeSha256, .rsaPkcs1Sha256,
      .ecdsaSecp384R1Sha384, .rsaPssRsaeSha384, .rsaPkcs1Sha384,
      .ecdsaSecp521R1Sha512, .rsaPssRsaeSha512, .rsaPkcs1Sha512,
      .rsaPkcs1Sha1,
    ]
    // With TLS 1.2 the curve of a server's key must also be among those of the key exchange.
    curves = [.x25519_MLKEM768, .x25519, .secp256r1, .secp384r1, .secp521r1]
  }
}
