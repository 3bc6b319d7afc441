import Primitives

extension StoreLayout {
  /// Holds a random text that tells this store from others. A snapshot carries it.
  package var storeID: Bytes { prefix + "id" }
  package var allRestoreMarks: Bytes { prefix + "zl/" }
  package func restoreMark(of cache: String) -> Bytes { allRestoreMarks + Bytes(cache) }
}
