import CLibcrypto

package enum Libcrypto {
  /// By default the library frees its state in `exit`, while another thread may still be in a handshake. Call this
  /// before any other use of it.
  package static func keepStateAtExit() { OPENSSL_init_crypto(UInt64(OPENSSL_INIT_NO_ATEXIT), nil) }
}
