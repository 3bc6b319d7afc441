import Primitives
import Testing

@Suite struct ChunkedArrayTests {
  @Test("A chunked array has the elements of a plain one", arguments: [0, 1, 2_039, 2_040, 2_041, 4_080, 9_000])
  func likeAnArray(count: Int) {
    var chunked = ChunkedArray<Int>()
    for number in 0..<count { chunked.append(number) }
    let copy = chunked
    for index in stride(from: 0, to: count, by: 7) { chunked[index] += 1 }
    let isSame = (0..<count).allSatisfy { chunked[$0] == ($0 % 7 == 0 ? $0 + 1 : $0) }
    #expect(chunked.count == count && isSame)
    let isCopyUnchanged = copy.contiguous == Array(0..<count)
    #expect(isCopyUnchanged)
    var repeated = ChunkedArray(repeating: 5, count: count)
    repeated.append(6)
    let isRepeated = repeated.contiguous == Array(repeating: 5, count: count) + [6]
    #expect(isRepeated)
  }
}
