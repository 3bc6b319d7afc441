import NIOCore
import Primitives
import SidecarCore
import TextFormats
import Wire

/// Reads a narinfo. The paths that it refers to are entries of the same kind, and are read in their own turn. They may
/// be missing, because a cache need not have what its clients get from another one.
extension ActionContents {
  private static let gzipMark: [UInt8] = [0x1f, 0x8b]

  func readNarInfo(_ key: Bytes) async -> ActionReading {
    guard let name = NixKey(key) else { return .notAnAction("the key is not that of a narinfo") }
    var text: ByteBuffer
    do throws(CacheContent.Failure) { text = try await source.read(key) } catch {
      return reading(of: error, key, believed: fits)
    }
    if text.readableBytesView.starts(with: Self.gzipMark) {
      do throws(GRPCStatus) { text = try CompressedMessage.decompress(text, limit: Self.maxMessageBytes) } catch {
        return .notAnAction("it is not a valid gzip file of at most \(Self.maxMessageBytes) bytes")
      }
    }
    do throws(NarInfo.Failure) {
      let needs = name.needs(of: try NarInfo(Array(text.readableBytesView)))
      let own = CarriedReferences(needs.all, of: key)
      let carriers = own.carriers.map { ActionPart(key: $0.key, refs: $0.refs) }
      return .found(refs: own.refs, through: carriers, blobs: needs.nar.map { [$0] } ?? [])
    } catch {
      switch error {
      case .noURL: return .notAnAction("it has no line URL")
      // Clients may be using it, and nobody knows which nar it needs.
      case .notText:
        return .failed("\(key) is neither text nor gzip: delete it, and upload with no other narinfo-compression")
      }
    }
  }
}
