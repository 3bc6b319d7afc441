/// Without optimization, as under plain `swift test`, simulations compute many times as long. They take a short form
/// there. This is a target of its own, because most targets of tests are never optimized, and so cannot tell.
package enum ShortForm {
  /// Assertions run only without optimization.
  package static let isOn: Bool = {
    var hasRun = false
    func run() -> Bool {
      hasRun = true
      return true
    }
    assert(run())
    return hasRun
  }()

  package static func choose<Value>(_ short: Value, otherwise full: Value) -> Value { isOn ? short : full }
}
