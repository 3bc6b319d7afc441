/// The domains of Amazon's partitions.
enum AmazonDomains {
  private static let usual = "amazonaws.com"
  private static let byRegionPrefix = [
    "cn-": "amazonaws.com.cn", "eusc-": "amazonaws.eu", "us-iso-": "c2s.ic.gov", "us-isob-": "sc2s.sgov.gov",
    "eu-isoe-": "cloud.adc-e.uk", "us-isof-": "csp.hci.ic.gov",
  ]

  static func domain(of region: String) -> String { byRegionPrefix.first { region.hasPrefix($0.key) }?.value ?? usual }

  /// The labels before the domain; nil for a host in another one.
  static func labels(of host: Substring) -> [Substring]? {
    ([usual] + byRegionPrefix.values).first { host.hasSuffix("." + $0) }.map {
      host.dropLast($0.count).split(separator: ".")
    }
  }
}
