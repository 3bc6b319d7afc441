import Primitives

extension SeededGenerator {
  /// Most tests are compiled without optimization, where this loop would take most of their time.
  package mutating func bytes(count: Int) -> [UInt8] { (0..<count).map { _ in .random(in: 0...255, using: &self) } }
}
