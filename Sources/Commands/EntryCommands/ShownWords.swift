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

  /// A row's value, with its meaning where the row's name does not give it.
  static func explained(_ value: String, of row: String) -> String {
    switch (row, value) {
    case ("policy when-deaf", "keep"): "keep: nothing expires while reports of use are known to be lost"
    case ("policy when-deaf", "evict"): "evict: entries expire even while reports of use are known to be lost"
    case ("counted", "true"): "true: the totals include all entries"
    case ("counted", "false"): "false: the sidecar is still counting the entries after its start"
    case ("exact", "true"): "true: the total of bytes is close to the real size"
    case ("exact", "false"): "false: the total of bytes is too low, because some sizes are not known"
    default: value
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
