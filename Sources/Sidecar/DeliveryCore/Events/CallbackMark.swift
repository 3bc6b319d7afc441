/// Tells all sidecars that a callback is configured although its socket has never had a listener. The mark is stored as the
/// `NameExpiry` of a name that no subscriber can have. The callback's reports renew it.
package enum CallbackMark {
  /// The callback's name follows.
  package static let prefix: String = "awaited/"
  /// Long enough for a restart of the callback's machine.
  package static let lifetime: Duration = .seconds(600)
}
