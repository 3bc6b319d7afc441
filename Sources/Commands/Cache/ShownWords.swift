/// The manual's words for names in the API's description of a cache. JSON keeps the released names.
enum ShownWords {
  static func field(_ name: String) -> String {
    switch name {
    case "hearing": "reports"
    case "window_keys": "recently renewed"
    case "told": "reported"
    default: name.split(separator: "_").joined(separator: " ")
    }
  }

  static func stateOfReports(_ state: String) -> String {
    switch state {
    case "hears": "arriving"
    case "deaf": "missing"
    default: state
    }
  }
}
