import FolderCore
import Glibc
import ToolProfiles

extension FolderRules {
  /// The tests take one profile away by this variable, to see what becomes of a tool that Leasehold does not know.
  private static let catalogInForce: ProfileCatalog = {
    guard let name = getenv("LEASEHOLD_TEST_WITHOUT_PROFILE").map({ String(cString: $0) }) else { return .all }
    precondition(Profile.all.contains { $0.name == name }, "LEASEHOLD_TEST_WITHOUT_PROFILE: \(name) is not a profile")
    return ProfileCatalog(Profile.all.filter { $0.name != name })
  }()

  /// The rules with the C library's shell patterns.
  package convenience init(_ settings: FolderSettings, includeWins: Bool = false) {
    self.init(settings, catalog: Self.catalogInForce, includeWins: includeWins) { fnmatch($0, $1, 0) == 0 }
  }
}
