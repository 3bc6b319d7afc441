import DeliveryCore
import Primitives
import SidecarCore

/// Whether the entries are what the cache's folder holds, and whether something touches all of it.
struct FolderDiagnosis {
  let checkup: Checkup
  let cache: Checkup.Cache

  /// It is a fault if more than this part of the files is unknown.
  private static let unknownShare: Int64 = 10

  var findings: [Finding] {
    cache.folders.flatMap { [contents($0)] + $0.notices.map(finding) + [sweeps($0), uploads($0)].compactMap(\.self) }
  }

  private func finding(_ notice: JanitorCensus.Notice) -> Finding {
    let remedy = notice.remedy.isEmpty ? nil : notice.remedy
    let verdict: Finding.Verdict =
      switch Finding.Mark(rawValue: notice.mark) {
      case .well: .well
      case .note, nil: .note
      case .fault: .fault(.uncleanedFolder)
      }
    return Finding(verdict, cache.name, .folder, notice.text, remedy: remedy)
  }

  private func uploads(_ folder: JanitorCensus) -> Finding? {
    guard folder.unfinished > 0 else { return nil }
    return Finding(
      .note, cache.name, .folder,
      "\(folder.root): multipart uploads that have not ended within a day: \(Figures.count(folder.unfinished))",
      remedy: "their parts take space that no limit counts: add a lifecycle rule with AbortIncompleteMultipartUpload")
  }

  private func ago(_ wallMilliseconds: Int64) -> String {
    Figures.duration(seconds: Double(checkup.wallMilliseconds - wallMilliseconds) / 1_000) + " ago"
  }

  private func contents(_ folder: JanitorCensus) -> Finding {
    guard let compared = folder.comparedAtMilliseconds else {
      return Finding(.well, cache.name, .folder, "\(folder.root): the first scan is under way")
    }
    let unknown = folder.entries - folder.known
    let ofFolder = folder.hasDirectories ? "directory" : "file"
    let thing = folder.root.hasPrefix("s3://") ? "object" : folder.root.namesEngine ? "item" : ofFolder
    var text = "\(folder.root): "
    // With several roots, the cache's entries are not those of this folder.
    if folder.adopts, cache.isCounted, !cache.keepsEntriesWithoutFile {
      text += "\(Figures.count(cache.liveEntries, "entry")) (\(Figures.bytes(cache.liveBytes))) now; "
    }
    text += Figures.count(folder.entries, thing)
    text += " (\(Figures.bytes(folder.bytes))), \(Figures.count(folder.known)) known"
    if folder.adopts, unknown > 0 { text += ", \(Figures.count(unknown)) adopted" }
    text += " at the last rescan, \(ago(compared))"
    if folder.absent > 0 {
      text += "; \(Figures.count(folder.absent, "entry")) without a file"
      if folder.adopts { text += cache.keepsEntriesWithoutFile ? " in this folder" : ", now forgotten" }
    }
    if folder.unreadable > 0, folder.notices.isEmpty {
      return Finding(
        .fault(.uncleanedFolder), cache.name, .folder,
        "\(text); \(Figures.count(folder.unreadable)) folders or files cannot be read, or have too long a path",
        remedy: "they are never deleted: the log names the first of them; give this user access, or exclude them")
    }
    guard !folder.adopts, unknown + folder.absent > 0 else { return Finding(.well, cache.name, .folder, text) }
    return Finding(
      unknown > folder.entries / Self.unknownShare ? .fault(.unknownFiles) : .note, cache.name, .folder, text,
      remedy: """
        unknown files are never deleted, and missing files still count towards the size limit: start the janitor \
        with --adopt-every 6h
        """)
  }

  private func sweeps(_ folder: JanitorCensus) -> Finding? {
    if folder.keptByTimes > 0 {
      return Finding(
        .note, cache.name, .sweeps,
        "\(folder.root): most entries (\(Figures.count(folder.keptByTimes))) were kept only by their access or change times",
        remedy:
          """
          if a backup, a scanner or chown has set these times, nothing will ever expire: set ignore-times=true \
          (for a janitor: --ignore-times)
          """)
    }
    return folder.sweptAtMilliseconds.map { time in
      let files = folder.sweptFiles > 0 ? "\(Figures.count(folder.sweptFiles, "file"))" : "the files"
      let text = "\(folder.root): a bulk read, such as a backup, touched \(files) \(ago(time)); it did not count as use"
      guard folder.settings["sweeps"] == "auto" else { return Finding(.well, cache.name, .sweeps, text) }
      return Finding(
        .note, cache.name, .sweeps, text,
        remedy:
          """
          if that was a build, set sweeps=use, or the files that it uses will be deleted; if it was a backup, \
          nothing needs to be done
          """)
    }
  }
}

extension String {
  /// Whether this root of a janitor, or source of a hook, is the socket of a container engine.
  package var namesEngine: Bool { hasPrefix("unix://") }
}
