import FolderCore
import Primitives
import Testing

struct ByteSearchTests {
  @Test("The search by words finds the byte that the standard library finds")
  func likeLibrary() {
    var random = SeededGenerator(seed: 1)
    let alphabet: [UInt8] = [0, 1, 0x2d, 0x2e, 0x2f, 0x30, 0x7f, 0x80, 0x81, 0xae, 0xaf, 0xff]
    for round in 0..<400 {
      let bytes = (0..<round % 40).compactMap { _ in alphabet.randomElement(using: &random) }
      for byte in alphabet {
        #expect(bytes.withUnsafeBufferPointer { $0.lastIndex(ofByte: byte) } == bytes.lastIndex(of: byte))
      }
    }
  }
}
