import Primitives

/// Finished pages, numbered in order.
struct BoltPages: Sendable {
  let pageBytes: Int
  private(set) var next = BoltLayout.metaPages
  /// false: pages are counted, but their bytes are discarded.
  let keepsBytes: Bool
  var output = ByteWriter()

  init(pageBytes: Int, keepsBytes: Bool) {
    self.pageBytes = pageBytes
    self.keepsBytes = keepsBytes
  }

  /// Appends a page, with overflow pages if its content needs them. Returns its number.
  mutating func append(_ content: BoltPageContent, _ kind: BoltPageKind) -> UInt64 {
    let (id, pages) = (next, (content.byteCount + pageBytes - 1) / pageBytes)
    next += UInt64(pages)
    guard keepsBytes else { return id }
    let start = output.count
    content.encode(kind, id: id, overflow: pages - 1, into: &output)
    output.bytes.append(contentsOf: repeatElement(0, count: pages * pageBytes - (output.count - start)))
    return id
  }
}

/// The elements of an unfinished page, with their keys and values.
struct BoltPageContent: Sendable {
  struct Element: Sendable {
    /// The flags of a leaf's element, or the child page of a branch's element.
    var word: UInt64
    var keySize: UInt32
    var valueSize: UInt32
  }

  private(set) var elements: [Element] = []
  private var data: [UInt8] = []

  var byteCount: Int { BoltLayout.pageHeadBytes + elements.count * BoltLayout.elementBytes + data.count }

  var firstKey: ArraySlice<UInt8> { elements.isEmpty ? [] : data.prefix(Int(elements[0].keySize)) }

  mutating func append(_ key: ArraySlice<UInt8>, _ value: ArraySlice<UInt8>, _ word: UInt64) {
    elements.append(Element(word: word, keySize: UInt32(key.count), valueSize: UInt32(value.count)))
    data += key
    data += value
  }

  /// Only for a branch, whose elements have no values.
  mutating func removeLast() -> (key: ArraySlice<UInt8>, child: UInt64) {
    let last = elements.removeLast()
    let key = Array(data.suffix(Int(last.keySize)))
    data.removeLast(key.count)
    return (key[...], last.word)
  }

  mutating func removeAll() {
    elements.removeAll(keepingCapacity: true)
    data.removeAll(keepingCapacity: true)
  }

  func encode(_ kind: BoltPageKind, id: UInt64, overflow: Int, into writer: inout ByteWriter) {
    writer.writeFixed(id)
    writer.writeFixed(kind.rawValue)
    writer.writeFixed(UInt16(elements.count))
    writer.writeFixed(UInt32(overflow))
    var place = elements.count * BoltLayout.elementBytes
    for element in elements {
      if kind == .leaf { writer.writeFixed(UInt32(element.word)) }
      writer.writeFixed(UInt32(place))
      writer.writeFixed(element.keySize)
      if kind == .leaf { writer.writeFixed(element.valueSize) } else { writer.writeFixed(element.word) }
      place += Int(element.keySize) + Int(element.valueSize) - BoltLayout.elementBytes
    }
    writer.bytes += data
  }
}

/// Builds a tree of pages bottom-up from entries in the order of their keys. Holds one page of each level.
struct BoltTreeWriter: Sendable {
  /// The minimum number of children of a branch, however long their keys are.
  private static let minChildren = 2

  private var leaf = BoltPageContent()
  /// The unfinished branches, the lowest level first.
  private var branches: [BoltPageContent] = []

  mutating func append(
    _ key: ArraySlice<UInt8>, _ value: ArraySlice<UInt8>, flags: UInt32 = 0, to pages: inout BoltPages
  ) {
    let bytes = BoltLayout.elementBytes + key.count + value.count
    if !leaf.elements.isEmpty, leaf.byteCount + bytes > pages.pageBytes { endLeaf(&pages) }
    leaf.append(key, value, UInt64(flags))
  }

  private mutating func endLeaf(_ pages: inout BoltPages) {
    let id = pages.append(leaf, .leaf)
    add(id, under: leaf.firstKey, toBranch: 0, &pages)
    leaf.removeAll()
  }

  private mutating func add(
    _ child: UInt64, under key: ArraySlice<UInt8>, toBranch level: Int, _ pages: inout BoltPages
  ) {
    if level == branches.count { branches.append(BoltPageContent()) }
    let bytes = BoltLayout.elementBytes + key.count
    if branches[level].elements.count > Self.minChildren, branches[level].byteCount + bytes > pages.pageBytes {
      // Move the last child to the next page, so that every page has at least two.
      let moved = branches[level].removeLast()
      endBranch(level, &pages)
      branches[level].append(moved.key, [], moved.child)
    }
    branches[level].append(key, [], child)
  }

  private mutating func endBranch(_ level: Int, _ pages: inout BoltPages) {
    let id = pages.append(branches[level], .branch)
    add(id, under: branches[level].firstKey, toBranch: level + 1, &pages)
    branches[level].removeAll()
  }

  /// Completes the tree. Returns its root page.
  mutating func finish(_ pages: inout BoltPages) -> UInt64 {
    guard !branches.isEmpty else { return pages.append(leaf, .leaf) }
    endLeaf(&pages)
    var level = 0
    while level < branches.count - 1 {
      endBranch(level, &pages)
      level += 1
    }
    return pages.append(branches[level], .branch)
  }

  /// The bucket's value in the root bucket. As in bbolt, the content of a small bucket is stored inline.
  mutating func finishBucket(_ pages: inout BoltPages) -> [UInt8] {
    var value = ByteWriter()
    let isInline = branches.isEmpty && leaf.byteCount <= pages.pageBytes / 4
    value.writeFixed(isInline ? 0 : finish(&pages))
    value.writeFixed(UInt64(0))
    if isInline { leaf.encode(.leaf, id: 0, overflow: 0, into: &value) }
    return value.bytes
  }
}
