import Glibc

/// A small file of settings that another user may have written, or replaced with anything.
package enum ForeignFile: Equatable {
  /// It is absent, or closed to this user.
  case absent
  /// It is a pipe, a device or a folder, or too large.
  case unfit
  case content([UInt8])

  private static let maxBytes = 64 << 10

  /// Never waits for a writer.
  package init(_ path: String) {
    var status = stat()
    self = stat(path, &status) == 0 ? .unfit : .absent
    guard status.isFile, status.st_size <= Self.maxBytes else { return }
    self = .absent
    let file = open(path, O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC)
    guard file >= 0 else { return }
    defer { close(file) }
    var bytes = [UInt8](repeating: 0, count: Self.maxBytes)
    let count = read(file, &bytes, Self.maxBytes)
    self = count < 0 ? .unfit : .content(Array(bytes[..<count]))
  }

  var bytes: [UInt8] { if case .content(let bytes) = self { bytes } else { [] } }
}
