/// Which files of a binary cache of Nix need each other, and when each was last needed.
package struct NarInfoGraph {
  /// One narinfo.
  package struct StorePath {
    /// The latest times of the narinfo and of its archives.
    var times: FileTimes
    /// Its archives, its listing, and the narinfo files of its references.
    let needs: [FolderPath]

    package init(times: [FileTimes], needs: [FolderPath]) {
      self.times = times.reduce(.none) { $0.joined(with: $1) }
      self.needs = needs
    }
  }

  /// A narinfo that cannot be read may need any file.
  private let unreadable: FolderPath?
  private var referrers: [FolderPath: [FolderPath]] = [:]
  private var lastNeeded: [FolderPath: FileTimes] = [:]

  /// The keys are the paths of the narinfo files.
  package init(_ paths: [FolderPath: StorePath], unreadable: FolderPath?) {
    self.unreadable = unreadable
    for (narInfo, path) in paths {
      lastNeeded[narInfo] = path.times
      for needed in path.needs { referrers[needed, default: []].append(narInfo) }
    }
    var waiting = referrers.mapValues(\.count)
    var ready = paths.keys.filter { waiting[$0] == nil }
    while let narInfo = ready.popLast() {
      guard let needs = paths[narInfo]?.needs, let times = lastNeeded[narInfo]?.justAfter else { continue }
      for needed in needs {
        // A path's own archive goes before its references.
        let later = paths[needed] == nil ? times : times.justAfter
        lastNeeded[needed] = later.joined(with: lastNeeded[needed] ?? .none)
        waiting[needed, default: 0] -= 1
        if waiting[needed] == 0 { ready.append(needed) }
      }
    }
  }

  /// Gives a file the uses of all that need it.
  package func complete(_ entry: inout FolderEntry) {
    if let times = lastNeeded[entry.path] { entry.times = entry.times.joined(with: times) }
    guard let unreadable, entry.protection == nil else { return }
    entry.protection = .irreplaceable("\(unreadable.pathText) cannot be read as text, and may need it")
  }

  /// The narinfo files that need this file, directly or through others. Each comes before those that it needs.
  package func referrers(of file: FolderPath) -> [FolderPath] {
    var ordered: [FolderPath] = []
    var seen: Set<FolderPath> = []
    var open = [(path: file, isExplored: false)]
    while let (path, isExplored) = open.popLast() {
      if isExplored {
        ordered.append(path)
      } else if seen.insert(path).inserted {
        open.append((path, true))
        open += referrers[path, default: []].map { ($0, false) }
      }
    }
    return ordered.dropLast()
  }
}

extension FileTimes {
  fileprivate func joined(with other: FileTimes) -> FileTimes {
    var times = other.accessed > accessed ? other : self
    times.modified = max(written, other.written)
    times.changed = max(changed, other.changed)
    times.unpacked = max(unpacked, other.unpacked)
    times.hidesReads = hidesReads || other.hidesReads
    return times
  }

  /// A file counts as used a millisecond after those that need it, so that a size limit takes these first.
  fileprivate var justAfter: FileTimes {
    var times = self
    times.modified += 1
    times.accessed += 1
    times.changed += 1
    if unpacked != 0 { times.unpacked += 1 }
    return times
  }
}
