import LeaseholdSettings
import SidecarCore

/// `SHARE=ADDRESS`: where the sidecar is that has another share of the caches' keys.
package struct ShareAddress {
  package let share: KeyShare
  package let api: NodeSettings.Sidecar.API
  package let isSecure: Bool
  /// As it was written.
  package let address: String

  init(_ text: String) throws(SidecarPlan.Fault) {
    let sides = text.split(separator: "=", maxSplits: 1)
    guard sides.count == 2, let share = KeyShare(text: sides[0]) else {
      throw Self.fault("'\(text)' is not of the form SHARE=ADDRESS (example: 2/8=node2:7379)")
    }
    self.share = share
    address = String(sides[1])
    isSecure = address.hasPrefix("https://")
    var rest = sides[1]
    for scheme in ["https://", "http://"] where rest.hasPrefix(scheme) { rest = rest.dropFirst(scheme.count) }
    while rest.hasSuffix("/"), !rest.hasPrefix("unix:") { rest = rest.dropLast() }
    do throws(SettingsError) { api = try NodeSettings.Sidecar.api(String(rest)) } catch {
      throw Self.fault("'\(text)': the address is none of unix:/path, host:port and https://host:port")
    }
  }

  private static func fault(_ text: String) -> SidecarPlan.Fault {
    SidecarPlan.Fault(description: "--sidecar-share \(text)", places: ["sidecar-share"])
  }
}
