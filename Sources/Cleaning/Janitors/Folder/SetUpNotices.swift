import DeliveryCore
import FolderCore
import FolderIO
import SidecarCore

/// What `doctor` and the log say about a folder whose command or settings lack something.
struct SetUpNotices {
  typealias Notice = JanitorCensus.Notice

  private let root: FolderRoot
  private let workFoldersElsewhere: [String]

  init(_ root: FolderRoot, _ report: CleaningReport) {
    self.root = root
    let runners = report.kept.groups.compactMap(\.tool).filter { $0.layout.runner != nil }
    let workFolders = Set(runners.map(\.path)).compactMap { root.workFolder(ofRunnerAt: $0) }
    workFoldersElsewhere = workFolders.filter { !root.reaches($0) }.sorted()
  }

  var notices: [Notice] {
    workFoldersElsewhere.filter { !RootGuard.hasBeenKept($0) }.map {
      Notice(
        "fault", "\(root.path): the runner has its workspaces in \($0), which nothing cleans",
        remedy: "watch that folder; `leasehold scan` with the runner's folder prints the command")
    }
  }
}

extension JanitorProgram {
  package var noticesOfAbsentFolders: [JanitorCensus.Notice] {
    absentFolders.map {
      JanitorCensus.Notice(
        "fault", "\($0) did not exist at the start, and is not watched",
        remedy: "make that folder as the user who will write to it, and start `watch` again")
    }
  }
}
