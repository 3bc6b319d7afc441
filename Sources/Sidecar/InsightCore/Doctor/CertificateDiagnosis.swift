import Primitives
import SidecarCore
import TextFormats

/// Finds certificates that expire soon.
enum CertificateDiagnosis {
  private static let soonMilliseconds: Int64 = 30 * 86_400_000
  /// Programs renew certificates of a few days or weeks when a third of their lifetime is left.
  private static let renewalShare: Int64 = 3

  static func findings(_ certificates: [Checkup.Certificate], at now: Int64) -> [Finding] {
    let troubles = certificates.compactMap { trouble(with: $0, at: now) }
    if !troubles.isEmpty { return troubles }
    guard let first = certificates.min(by: { $0.endsMilliseconds < $1.endsMilliseconds }) else { return [] }
    let end = TimestampText.text(milliseconds: first.endsMilliseconds).prefix { $0 != "T" }
    return [Finding(.well, .certificate, "the first to expire is \(first.file), on \(end)")]
  }

  private static func trouble(with certificate: Checkup.Certificate, at now: Int64) -> Finding? {
    let name = "\(certificate.file) (\(certificate.use))"
    if let problem = certificate.problem {
      return Finding(
        .fault, .certificate, "\(name) cannot be read: \(problem)",
        remedy: "fix the file: the version that was loaded earlier is used only until the process exits")
    }
    let left = certificate.endsMilliseconds - now
    let remedy = "replace the file; the new one is loaded without a restart (leasehold pki issue makes one)"
    guard left > 0 else { return Finding(.fault, .certificate, "\(name) has expired", remedy: remedy) }
    guard left < soonMilliseconds else { return nil }
    let isLate = left < (certificate.endsMilliseconds - certificate.beginsMilliseconds) / renewalShare
    return Finding(
      isLate ? .fault : .note, .certificate,
      "\(name) expires in \(Figures.duration(seconds: Double(left) / 1_000))", remedy: remedy)
  }
}
