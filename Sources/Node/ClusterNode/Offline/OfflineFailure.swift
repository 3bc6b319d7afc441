import LogStorage

/// The reason why an offline command failed, as one line for the operator.
package struct OfflineFailure: Error, Hashable, Sendable, CustomStringConvertible {
  package let description: String

  package init(_ description: String) { self.description = description }

  /// Turns errors of the disk or the store into an `OfflineFailure`.
  static func wrap<R, E: Error>(_ body: () throws(E) -> R) throws(OfflineFailure) -> R {
    do throws(E) { return try body() } catch { throw OfflineFailure("\(error)") }
  }
}
