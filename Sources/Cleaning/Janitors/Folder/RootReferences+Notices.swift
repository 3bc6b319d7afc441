import DeliveryCore
import FolderCore
import FolderIO
import Primitives
import References
import SidecarCore

extension RootReferences {
  private typealias Notice = JanitorCensus.Notice

  private static let maxNamedScopes = 5

  /// What `doctor` says about references that are unknown or lead nowhere. `rightsRemedy` lets the janitor read the files.
  func notices(about root: String, rightsRemedy: String) -> [JanitorCensus.Notice] {
    var notices = isOnlyReader ? unreadableActions(rightsRemedy) : []
    notices += known.linkedScopes.prefix(Self.maxNamedScopes).flatMap(links)
    if let (action, file) = known.missing.byAction.first {
      let text = "\(root): \(action)\(Self.more(than: known.missing.byAction.count)) names \(file), which is missing"
      notices.append(Notice("note", text, remedy: "that is usual during a copy. " + ruleForMissingFiles))
    }
    if let refusal, isOnlyReader {
      notices.append(
        Notice(
          "fault", "\(root): the sidecar does not store what the files of Bazel and Nix name: \(refusal)",
          remedy: "upgrade the sidecar, or mend its store. Until then, outputs and archives in use may be deleted"))
    }
    return notices
  }

  /// For `why`.
  func sentences(about key: Bytes) -> [String] {
    if let file = known.missing.byAction[key] { return ["It names \(file), which is missing. \(ruleForMissingFiles)."] }
    return doubt(about: key).map { ["It does not expire, because \($0), and may need it."] } ?? []
  }

  private var ruleForMissingFiles: String {
    guard evicts else { return "A janitor without --adopt-every does not end such an entry: use `leasehold evict`" }
    return "If a client reads the entry and the file is still missing a minute later, the entry is evicted"
  }

  private static func more(than count: Int) -> String { count > 1 ? " (and \(count - 1) more)" : "" }

  private func unreadableActions(_ remedy: String) -> [Notice] {
    known.graph.unreadable.prefix(Self.maxNamedScopes).compactMap { scope, failures in
      guard let reason = failures.values.first else { return nil }
      let held = scope.kind == .bazel ? "no output of Bazel" : "no other file of Nix"
      let text =
        "\(reason)\(Self.more(than: failures.count)). It may name files that are in use, so \(held) expires there"
      return Notice("fault", text, remedy: remedy)
    }
  }

  func links(in scope: ReferenceScope) -> [JanitorCensus.Notice] {
    let remedy = "Leasehold follows no link: move the whole cache to the other disk, and clean it there"
    let blobs = scope.blobFolder.array
    if known.files.isLink(blobs) {
      let text = "\(known.files.root.shown(blobs)) is a symbolic link, so the files behind it are never deleted"
      return hasActions ? [Notice("note", text, remedy: remedy)] : []
    }
    guard isOnlyReader, known.files.presence(at: blobs) == .present else { return [] }
    guard let reason = known.files.linkedResults(in: scope) else { return [] }
    return [Notice("fault", "\(reason), so no output of Bazel expires there", remedy: remedy)]
  }
}
