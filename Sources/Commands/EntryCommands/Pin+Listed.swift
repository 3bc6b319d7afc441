import LeaseholdNodeAccess
import Primitives
import SidecarCore
import TextFormats

extension Pin {
  /// Reads an element of `GET …/pins`.
  package init?(listed pin: JSONValue) {
    guard let read = pin.bytes("key").map(Pin.key) ?? pin.bytes("prefix").map(Pin.prefix) else { return nil }
    self = read
  }
}
