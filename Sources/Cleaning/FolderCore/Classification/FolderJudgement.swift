import Primitives

/// What a watched folder was at the first start. The rules go by this and not by the present content, so nothing that a
/// client uploads can end the cleaning.
///
/// The file: `LHFJ` · version u8 · `identity` · `basis` · time · `mayBecomeTools` · the root · the doubts by path · the
/// open paths · CRC-32C.
package struct FolderJudgement: Hashable, Sendable {
  package enum Root: Hashable, Sendable {
    /// Its files are entries, apart from `doubts`.
    case plain
    /// The same by the user's unit, or by `tools=off`.
    case open
    /// It is the folder of the profile with this name, or lies in one.
    case tool(String)
    case kept(Doubt)
  }

  package enum Failure: Error, Sendable {
    case damaged
    case laterVersion(UInt8)
  }

  private static let magic = Array("LHFJ".utf8)
  private static let version: UInt8 = 1
  private static let checksumBytes = 4

  package var root: Root
  /// Tells the folder from another one at the same path.
  package var identity = ""
  /// See `FolderSettings.basisOfJudgement`.
  package var basis = ""
  package var madeAtMilliseconds: Int64 = 0
  /// The folder was empty, so a known tool may still move in. The first deletion ends that.
  package var mayBecomeTools = false
  /// The subfolders and files that stay.
  package var doubts: [FolderPath: Doubt] = [:]
  /// The subfolders about which their present content decides: checkouts, the folders of tools, and those that were
  /// not read.
  package var unjudged: Set<FolderPath> = []

  package init(_ root: Root) { self.root = root }

  /// Whether the root's files and subfolders are entries unless they are listed here.
  package var isOfStore: Bool { root == .plain || root == .open }

  /// The root had mostly programs. All that it had then is in `doubts`, and a later subfolder goes by its own content.
  package var isBesidePrograms: Bool { !doubts.isEmpty && doubts[[]] != nil }

  /// Whether this judgement says what the subfolder is.
  func covers(_ folder: FolderPath) -> Bool {
    guard isOfStore else { return false }
    guard !unjudged.isEmpty else { return true }
    let enclosing = sequence(first: folder, next: \.parentPath).prefix { !$0.isEmpty }
    return !enclosing.contains(where: unjudged.contains)
  }

  // MARK: The file

  package func encoded() -> [UInt8] {
    var writer = ByteWriter()
    writer.bytes = Self.magic + [Self.version]
    writer.writeText(identity)
    writer.writeText(basis)
    writer.writeSigned(madeAtMilliseconds)
    writer.writeBool(mayBecomeTools)
    writer.write(root)
    writer.writeCount(doubts.count)
    for (path, doubt) in doubts.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
      writer.writeBytes(Bytes(path))
      writer.write(doubt)
    }
    writer.writeCount(unjudged.count)
    for path in unjudged.sorted(by: { $0.lexicographicallyPrecedes($1) }) { writer.writeBytes(Bytes(path)) }
    writer.writeFixed(CRC32C.checksum(writer.bytes))
    return writer.bytes
  }

  package init(decoding bytes: [UInt8]) throws(Failure) {
    guard bytes.starts(with: Self.magic), let version = bytes.dropFirst(Self.magic.count).first else { throw .damaged }
    guard version == Self.version else { throw .laterVersion(version) }
    let content = Array(bytes.dropLast(Self.checksumBytes))
    var end = ByteReader(bytes.suffix(Self.checksumBytes))
    guard (try? end.readFixed(UInt32.self)) == CRC32C.checksum(content) else { throw .damaged }
    var reader = ByteReader(content.dropFirst(Self.magic.count + 1))
    do { try self.init(reading: &reader) } catch { throw .damaged }
  }

  private init(reading reader: inout ByteReader) throws(DecodingFailure) {
    identity = try reader.readPath().pathText
    basis = try reader.readPath().pathText
    madeAtMilliseconds = try reader.readSigned()
    mayBecomeTools = try reader.readBool()
    root = try reader.readRoot()
    for _ in 0..<(try reader.readCount()) {
      let path = try reader.readPath()
      doubts[path] = try reader.readDoubt()
    }
    for _ in 0..<(try reader.readCount()) { unjudged.insert(try reader.readPath()) }
  }
}

extension ByteWriter {
  fileprivate mutating func write(_ root: FolderJudgement.Root) {
    switch root {
    case .plain: writeByte(1)
    case .open: writeByte(2)
    case .tool(let name):
      writeByte(3)
      writeText(name)
    case .kept(let doubt):
      writeByte(4)
      write(doubt)
    }
  }

  fileprivate mutating func write(_ doubt: Doubt) {
    writeByte(doubt.kind.rawValue)
    writeBool(doubt.hasCredentials)
    writeCount(doubt.signs.count)
    for sign in doubt.signs { writeText(sign) }
  }
}

extension ByteReader {
  fileprivate mutating func readPath() throws(DecodingFailure) -> FolderPath { FolderPath(try readSlice()) }

  fileprivate mutating func readRoot() throws(DecodingFailure) -> FolderJudgement.Root {
    switch try readByte() {
    case 1: return .plain
    case 2: return .open
    case 3: return .tool(try readPath().pathText)
    case 4: return .kept(try readDoubt())
    default: throw .malformed(offset: offset, "an unknown kind of root")
    }
  }

  fileprivate mutating func readDoubt() throws(DecodingFailure) -> Doubt {
    guard let kind = Doubt.Kind(rawValue: try readByte()) else {
      throw .malformed(offset: offset, "an unknown kind of doubt")
    }
    let hasCredentials = try readBool()
    var signs: [String] = []
    for _ in 0..<(try readCount()) { signs.append(try readPath().pathText) }
    return Doubt(kind, signs, hasCredentials: hasCredentials)
  }
}
