import SidecarCore

/// How the rules that keep a minimum judge a disk. `doctor` shows this, and does not judge by itself.
package struct DiskVerdict: Hashable, Sendable {
  /// Bytes are missing.
  package let isShort: Bool
  package let isBelowHardMark: Bool
  /// See `DiskLimit.Reading.hasCompany`.
  package let company: [String]

  package init(isShort: Bool, isBelowHardMark: Bool, company: [String] = []) {
    self.isShort = isShort
    self.isBelowHardMark = isBelowHardMark
    self.company = company
  }

  package init(_ disk: JanitorReport.Disk, under policy: CachePolicy, company: [String] = []) {
    let isShort: Bool = disk.missing(.bytes, under: policy).amount > 0
    self.init(isShort: isShort, isBelowHardMark: disk.isBelowHardMark(under: policy), company: company)
  }
}
