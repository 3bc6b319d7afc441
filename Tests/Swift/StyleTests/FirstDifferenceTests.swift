import TestSupport
import Testing

@Suite struct FirstDifferenceTests {
  @Test("The first difference of two collections is described, however large they are")
  func description() {
    var bytes = [UInt8](repeating: 7, count: 3_000_000)
    let original = bytes
    #expect(firstDifference(bytes, original) == nil)
    bytes[2_000_000] = 8
    bytes[2_500_000] = 9
    #expect(firstDifference(bytes, original) == "8 and 7 at 2000000 of 3000000 and 3000000 elements")
    #expect(firstDifference([1, 2], [1, 2, 3]) == "2 and 3 elements, equal as far as both go")
    #expect(firstDifference([], ["a"]) == "0 and 1 elements, equal as far as both go")
  }
}
