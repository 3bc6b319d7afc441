import Primitives

/// The living processes below a guard, at one moment.
package struct Descendants: Sendable {
  package struct Process: Hashable, Sendable {
    package var id: Int32
    package var parent: Int32
    package var name: String
    /// The process has certainly existed since this time.
    package var startedBy = MonotonicTime(nanoseconds: 0)
    /// It shares the wrapper's process group.
    package var isInGroup = true
    /// It shares the command's session. A daemon has its own.
    package var isInSession = true
    package var isSuspended = false
    /// It runs as another user, and accepts no signal from the guard.
    package var isForeign = false
    /// /proc does not list it, so its age and its children are unknown.
    package var isHidden = false

    package init(id: Int32, parent: Int32, name: String) {
      self.id = id
      self.parent = parent
      self.name = name
    }

    package var isSudo: Bool { name == "sudo" }
    package var mayBeSudo: Bool { isSudo || isHidden }
  }

  /// The process name by which guards know each other.
  package static let guardName = "command-guard"

  /// Each parent comes before its children.
  package var all: [Process]
  /// The guard has a child although `all` is empty: it was forked during the search.
  package var hasUnseen: Bool

  package init(_ all: [Process], hasUnseen: Bool = false) {
    self.all = all
    self.hasUnseen = hasUnseen
  }

  /// The processes to signal, so that each one gets a request once. An inner guard learns of it from its wrapper, and
  /// tells its own processes. sudo tells its child. `timeout` would repeat the signal, and ends with its child anyway.
  var recipients: [Process] {
    let sudos = sudoIDs
    let parents = Set(all.map(\.parent))
    var guarded: Set<Int32> = []
    for process in all where process.name == Self.guardName || guarded.contains(process.parent) {
      guarded.insert(process.id)
    }
    return all.filter { process in
      let isToldByOther = guarded.contains(process.id) || sudos.contains(process.parent)
      let wouldRepeat = process.name == "timeout" && parents.contains(process.id)
      return !isToldByOther && !wouldRepeat
    }
  }

  /// With a terminal of its own, sudo consists of two processes, and the first one passes signals on.
  var firstSudos: [Process] {
    let sudos = sudoIDs
    return all.filter { $0.isSudo && !sudos.contains($0.parent) }
  }

  private var sudoIDs: Set<Int32> { Set(all.filter(\.isSudo).map(\.id)) }
}
