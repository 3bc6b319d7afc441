import DeliveryCore
import FolderCore
import Primitives
import SidecarCore

extension RootReferences {
  /// What `doctor` says about references that are unknown. `rightsRemedy` lets the janitor read the files.
  func notices(about root: String, rightsRemedy: String) -> [JanitorCensus.Notice] {
    var notices = ActionKind.allCases.compactMap { kind -> JanitorCensus.Notice? in
      guard let failures = unreadable[kind], let reason = failures.values.first else { return nil }
      let more = failures.count > 1 ? " (and \(failures.count - 1) more)" : ""
      let held = kind == .bazel ? "no output of Bazel" : "no other file of Nix"
      return JanitorCensus.Notice(
        "fault", "\(reason)\(more). It may name files that are in use, so \(held) expires", remedy: rightsRemedy)
    }
    if let refusal {
      notices.append(
        JanitorCensus.Notice(
          "fault", "\(root): the sidecar does not store what the files of Bazel and Nix name: \(refusal)",
          remedy: "upgrade the sidecar, or mend its store. Until then, outputs and archives in use may be deleted"))
    }
    return notices
  }
}
