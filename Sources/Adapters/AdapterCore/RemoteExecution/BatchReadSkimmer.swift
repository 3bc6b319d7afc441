/// Reads a `BatchReadBlobsResponse` in pieces as it passes, and keeps only the digest and the status of each blob. The
/// contents are stepped over, not copied.
package struct BatchReadSkimmer: Sendable {
  private enum Step: Equatable {
    case tag
    case number
    case length(field: UInt64)
    /// `keptField` is nil for bytes that are stepped over.
    case contents(leftBytes: Int, keptField: UInt8?)
    case broken
  }

  /// Far more than the digests and statuses of any batch.
  private static let maxKeptBytes = 32 << 20
  /// The digest and the status.
  private static let keptFields: [UInt64] = [1, 3]

  private var step = Step.tag
  /// The number that is being read.
  private var varint: (value: UInt64, bits: UInt64) = (0, 0)
  /// What remains of the answer for one blob; nil between two of them.
  private var blobLeftBytes: Int?
  private var field: [UInt8] = []
  private var blob: [UInt8] = []
  private var kept: [UInt8] = []

  package init() {}

  /// The message without the contents; nil if the bytes so far are not a whole valid message.
  package var message: [UInt8]? { step == .tag && varint.bits == 0 && blobLeftBytes == nil ? kept : nil }

  package mutating func take(_ bytes: some RandomAccessCollection<UInt8>) {
    var rest = bytes[...]
    while let byte = rest.first, step != .broken {
      guard case .contents(let leftBytes, let keptField) = step else {
        rest = rest.dropFirst()
        blobLeftBytes? -= 1
        take(ofNumber: byte)
        continue
      }
      let count = min(leftBytes, rest.count)
      if keptField != nil { field += rest.prefix(count) }
      rest = rest.dropFirst(count)
      blobLeftBytes? -= count
      expect(leftBytes - count, keptField: keptField)
    }
  }

  private mutating func take(ofNumber byte: UInt8) {
    guard varint.bits < UInt64.bitWidth else { return step = .broken }
    varint = (varint.value | UInt64(byte & 0x7f) << varint.bits, varint.bits + 7)
    guard byte < 0x80 else { return }
    let value = varint.value
    varint = (0, 0)
    switch step {
    case .tag: begin(field: value >> 3, type: value & 7)
    case .length(let field): begin(field: field, lengthBytes: value)
    case .number, .contents, .broken: endField()
    }
  }

  private mutating func begin(field: UInt64, type: UInt64) {
    switch type {
    case 0: step = .number
    case 1: expect(MemoryLayout<UInt64>.size, keptField: nil)
    case 2: step = .length(field: field)
    case 5: expect(MemoryLayout<UInt32>.size, keptField: nil)
    default: step = .broken
    }
  }

  private mutating func begin(field: UInt64, lengthBytes: UInt64) {
    guard let length = Int32(exactly: lengthBytes).map({ Int($0) }) else { return step = .broken }
    if blobLeftBytes == nil, field == 1 {
      blobLeftBytes = length
      return endField()
    }
    let isKept = blobLeftBytes != nil && Self.keptFields.contains(field)
    guard !isKept || kept.count + blob.count + length <= Self.maxKeptBytes else { return step = .broken }
    expect(length, keptField: isKept ? UInt8(field) : nil)
  }

  private mutating func expect(_ leftBytes: Int, keptField: UInt8?) {
    guard leftBytes == 0 else { return step = .contents(leftBytes: leftBytes, keptField: keptField) }
    if let keptField { blob += ProtobufFields.encoded(keptField, field) }
    field = []
    endField()
  }

  private mutating func endField() {
    step = .tag
    guard let leftBytes = blobLeftBytes, leftBytes <= 0 else { return }
    guard leftBytes == 0 else { return step = .broken }
    if !blob.isEmpty { kept += ProtobufFields.encoded(1, blob) }
    (blob, blobLeftBytes) = ([], nil)
  }
}
