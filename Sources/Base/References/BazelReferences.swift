import Primitives

/// The blobs that a message of Bazel's remote execution API (REAPI) refers to. A client that does not download what it
/// does not need relies on all of them for as long as it gets the message.
///
///     let found = try BazelReferences.of(actionResult: bytes)    // [UInt8], a ByteBuffer's view …
///     for tree in found.trees { try BazelReferences.of(tree: read(tree)) }
///
/// The bytes are read in place. Blobs without bytes are left out, because clients do not ask for them.
package struct BazelReferences: Hashable, Sendable {
  /// Files, and what the action has written to stdout and stderr.
  package var files: [BazelDigest] = []
  /// Messages `Tree`, each with the whole contents of a directory. They are needed like the files, and so is everything
  /// in them: read it with `of(tree:)`.
  package var trees: [BazelDigest] = []
  /// Messages `Directory`, to be read with `of(directory:)`.
  package var directories: [BazelDigest] = []

  package init(files: [BazelDigest] = [], trees: [BazelDigest] = [], directories: [BazelDigest] = []) {
    self.files = files
    self.trees = trees
    self.directories = directories
  }

  package static func of(actionResult bytes: some Sequence<UInt8>) throws(DecodingFailure) -> BazelReferences {
    try read(bytes, .actionResult)
  }

  /// The files in all directories of a tree.
  package static func of(tree bytes: some Sequence<UInt8>) throws(DecodingFailure) -> BazelReferences {
    try read(bytes, .tree)
  }

  /// The files and the subdirectories of one directory.
  package static func of(directory bytes: some Sequence<UInt8>) throws(DecodingFailure) -> BazelReferences {
    try read(bytes, .directory)
  }

  /// False if no result begins with this byte, which is the tag of its first field. An entry of ccache never does.
  package static func mayBeResult(beginningWith byte: UInt8) -> Bool {
    let isNumberOrBytes = byte & 7 == 0 || byte & 7 == 2
    return byte < 0x80 && isNumberOrBytes
  }

  // MARK: Messages

  fileprivate enum Message { case actionResult, tree, directory }

  /// Copies the bytes only if they are not in one piece.
  private static func read(
    _ bytes: some Sequence<UInt8>, _ message: Message
  ) throws(DecodingFailure) -> BazelReferences {
    let result = bytes.withContiguousStorageIfAvailable { buffer in Result(buffer.span, message) }
    return try (result ?? Result(Array(bytes).span, message)).get()
  }

  fileprivate mutating func add(_ message: Message, _ place: Range<Int>, of bytes: Span<UInt8>) throws(DecodingFailure)
  {
    switch message {
    case .actionResult: try addActionResult(place, of: bytes)
    case .tree: try addTree(place, of: bytes)
    case .directory: try addDirectory(place, of: bytes, withDirectories: true)
    }
  }

  private mutating func addActionResult(_ place: Range<Int>, of bytes: Span<UInt8>) throws(DecodingFailure) {
    var cursor = MessageCursor(place)
    while let field = try cursor.next(in: bytes) {
      guard case .bytes(let place) = field.value else { continue }
      switch field.number {
      case 2: files += try Self.digest(2, of: place, in: bytes)  // OutputFile
      case 3:  // OutputDirectory
        trees += try Self.digest(3, of: place, in: bytes)
        directories += try Self.digest(5, of: place, in: bytes)
      case 6, 8: files += try Self.digest(at: [place], in: bytes)  // stdout, stderr
      default: break
      }
    }
  }

  private mutating func addTree(_ place: Range<Int>, of bytes: Span<UInt8>) throws(DecodingFailure) {
    var cursor = MessageCursor(place)
    while let field = try cursor.next(in: bytes) {
      // The root and its descendants. All of them are in the tree, so their subdirectories are not read elsewhere.
      guard case .bytes(let place) = field.value, field.number == 1 || field.number == 2 else { continue }
      try addDirectory(place, of: bytes, withDirectories: false)
    }
  }

  private mutating func addDirectory(
    _ place: Range<Int>, of bytes: Span<UInt8>, withDirectories: Bool
  ) throws(DecodingFailure) {
    var cursor = MessageCursor(place)
    while let field = try cursor.next(in: bytes) {
      guard case .bytes(let place) = field.value else { continue }
      switch field.number {
      case 1: files += try Self.digest(2, of: place, in: bytes)  // FileNode
      case 2 where withDirectories: directories += try Self.digest(2, of: place, in: bytes)  // DirectoryNode
      default: break
      }
    }
  }

  // MARK: Digests

  /// The digest in this field of a message; nothing if it is absent or names the blob without bytes.
  private static func digest(
    _ number: UInt64, of place: Range<Int>, in bytes: Span<UInt8>
  ) throws(DecodingFailure) -> [BazelDigest] {
    var cursor = MessageCursor(place)
    var places: [Range<Int>] = []
    while let field = try cursor.next(in: bytes) {
      if field.number == number, case .bytes(let place) = field.value { places.append(place) }
    }
    return try digest(at: places, in: bytes)
  }

  private static func digest(
    at places: [Range<Int>], in bytes: Span<UInt8>
  ) throws(DecodingFailure) -> [BazelDigest] {
    guard let first = places.first else { return [] }
    var digest = BazelDigest()
    for place in places { try digest.merge(place, of: bytes) }
    try digest.check(at: first.lowerBound)
    return digest.isEmpty ? [] : [digest]
  }
}

extension Result where Success == BazelReferences, Failure == DecodingFailure {
  fileprivate init(_ bytes: Span<UInt8>, _ message: BazelReferences.Message) {
    do throws(DecodingFailure) {
      var references = BazelReferences()
      try references.add(message, 0..<bytes.count, of: bytes)
      self = .success(references)
    } catch {
      self = .failure(error)
    }
  }
}
