/// The sentence of `why` that says how much a pin covers. Only the janitor knows all names of an image, so `pin` reads it too.
package enum PinCoverage {
  package static func sentence(_ pin: Pin, count: Int) -> String {
    "\(beginning(text(of: pin)))\(count) \(count == 1 ? "entry" : "entries") now."
  }

  /// Nil unless one of the sentences is about this pin.
  package static func count(ofPin text: String, in sentences: [String]) -> Int? {
    let beginning = beginning(text)
    guard let sentence = sentences.first(where: { $0.hasPrefix(beginning) }) else { return nil }
    return Int(sentence.dropFirst(beginning.count).prefix(while: \.isNumber))
  }

  /// As a user writes it.
  package static func text(of pin: Pin) -> String {
    switch pin {
    case .key(let key): key.text ?? ""
    case .prefix(let prefix): (prefix.text ?? "") + "*"
    }
  }

  private static func beginning(_ pin: String) -> String { "The pin \(pin) covers " }
}
