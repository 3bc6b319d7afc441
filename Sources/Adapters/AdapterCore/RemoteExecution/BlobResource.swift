import Primitives
import References
import SidecarCore

/// Names of blobs for ByteStream: `INSTANCE/blobs/HASH/SIZE`, and `INSTANCE/uploads/UUID/blobs/HASH/SIZE`.
package enum BlobResource {
  /// The longest name whose blob is registered at its upload.
  package static let maxNameBytes = 2_048

  private static let kinds = ["blobs", "compressed-blobs"].map { Array($0.utf8) }
  private static let uploads = Array("uploads".utf8)

  /// The blob that an upload to this name stores.
  static func uploaded(_ name: some Sequence<UInt8>) -> BazelDigest? {
    let parts = Array(name).split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
    return parts.firstIndex { $0.elementsEqual(uploads) }.flatMap { blob(parts, kindAt: $0 + 2) }
  }

  /// The blob that a download of this name gets; nil for other streams, such as the output of a running action.
  static func downloaded(_ name: [UInt8]) -> BazelDigest? {
    let parts = name.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
    return parts.firstIndex(where: isKind).flatMap { blob(parts, kindAt: $0) }
  }

  private static func isKind(_ part: ArraySlice<UInt8>) -> Bool { kinds.contains { $0.elementsEqual(part) } }

  /// The size is that of the uncompressed blob. The digest function, the compression and the metadata in the name are
  /// passed over.
  private static func blob(_ parts: [ArraySlice<UInt8>], kindAt start: Int) -> BazelDigest? {
    guard start < parts.count, isKind(parts[start]) else { return nil }
    // Between the kind and the hash are at most a compression and a digest function.
    for place in (start + 1)...(start + 3) where place + 1 < parts.count && BazelDigest.isHash(parts[place]) {
      guard let size = Int64(String(decoding: parts[place + 1], as: UTF8.self)), size > 0 else { return nil }
      return BazelDigest(hash: Bytes(parts[place]), sizeBytes: size)
    }
    return nil
  }

  /// A `ReadRequest` for the whole blob.
  package static func readRequest(
    _ digest: BazelDigest, instance: Bytes, function: DigestFunction = DigestFunction()
  ) -> [UInt8] {
    let parts: [Bytes] = [instance, "blobs", Bytes(function.name ?? ""), digest.hash, Bytes(String(digest.sizeBytes))]
    let name = parts.filter { !$0.isEmpty }.map(\.array).joined(separator: [UInt8(ascii: "/")])
    return ProtobufFields.encoded(1, Array(name))
  }

  /// The bytes of the blob in a `ReadResponse`.
  package static func data(inAnswer message: [UInt8]) throws(DecodingFailure) -> [UInt8] {
    try ProtobufFields(message).contents(10) ?? []
  }
}
