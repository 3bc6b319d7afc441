import CFolders
import FolderCore
import Glibc
import SystemCalls

/// The files that other processes have open, mapped or locked, or work in. /proc shows an ordinary user all locks, but the
/// rest only of this user's processes. In a container it shows nothing of the other containers.
package struct OpenFiles {
  /// The kernel's PROC_PID_INIT_INO.
  private static let firstNamespace: UInt64 = 0xefff_fffc
  /// Linux's F_SETSIG and F_SETLEASE, which the C library defines for GNU sources only.
  private static let (setSignal, setLease): (Int32, Int32) = (10, 1_024)

  private static let (reuseMilliseconds, reuseShare): (Int64, Int64) = (1_000, 50)
  /// A stall during one reading must not keep closed files for minutes.
  private static let maxReuseMilliseconds: Int64 = 30_000

  /// Whether /proc has the locks and processes of the whole machine.
  package static let seesMachine =
    identity("/proc/self/ns/pid", in: AT_FDCWD)?.inode == firstNamespace && access("/proc/locks", R_OK) == 0

  private static let hintCount: UInt64 = 1 << 14
  private static let fieldsBeforeDevice = 3

  private var validUntil = Int64.min
  /// Whether any of the sets has an inode with this remainder. It spares nearly all files three look-ups.
  private var hints = [Bool](repeating: false, count: Int(hintCount))
  private var opened: Set<FileIdentity> = []
  /// The tables of these two name the device of the mount.
  private var locked: Set<FileIdentity> = []
  private var mapped: Set<FileIdentity> = []
  private var processIDs: [Int32] = []
  /// They are read when a directory first needs them.
  private var programs: [RunningProgram]?
  private var jobs: [JobProcess]?
  private var packages: LinkedPackages?
  /// False if a file server hung when these were read, so an environment's links may be unknown.
  private(set) var knowsAllLinks = ForeignPaths.allAnswer

  /// Reads the tables again after a second, or after fifty times as long as that has taken.
  mutating func refresh(isUrgent: Bool = false) {
    let now = monotonicMilliseconds()
    guard isUrgent || now >= validUntil else { return }
    self = OpenFiles()
    read()
    for file in [opened, locked, mapped].joined() { hints[Int(file.inode % Self.hintCount)] = true }
    let took = monotonicMilliseconds() - now
    validUntil = now + min(max(Self.reuseMilliseconds, Self.reuseShare * took), took + Self.maxReuseMilliseconds)
  }

  /// Processes end while they are read, and others are closed to this user, so errors are expected here.
  private mutating func read() {
    // `1: FLOCK ADVISORY WRITE 4711 fe:00:1234 0 EOF`
    locked = Set((Mount.table("/proc/locks") ?? []).joined().compactMap(Self.identity(numbers:)))
    guard let processes = try? FolderListing(open("/proc", FolderRoot.folderFlags)) else { return }
    while let name = try? processes.next() {
      guard let number = Int32(String(cString: name)), number != getpid(),
        let descriptors = try? FolderListing(open("/proc/\(number)/fd", FolderRoot.folderFlags))
      else { continue }
      processIDs.append(number)
      for link in ["../cwd", "../root", "../exe"] { add(link, in: descriptors.descriptor) }
      while let link = try? descriptors.next() { add(link, in: descriptors.descriptor) }
      if let table = try? WholeFile.read("/proc/\(number)/maps", maxBytes: Mount.maxTableBytes).get() {
        table.withUnsafeBufferPointer { addMappedFiles(in: $0) }
      }
    }
  }

  /// A line is like `7f00-7f01 r--p 00000000 fe:00 1234 /path`. A busy machine has tens of thousands, so none is copied.
  private mutating func addMappedFiles(in table: UnsafeBufferPointer<UInt8>) {
    var rest = table[...]
    func take(until separator: Unicode.Scalar) -> Slice<UnsafeBufferPointer<UInt8>> {
      let end = UInt8(ascii: separator)
      let field = rest.prefix { $0 != end && $0 != UInt8(ascii: "\n") }
      rest = rest[field.endIndex...]
      if rest.first == end { rest.removeFirst() }
      return field
    }
    while !rest.isEmpty {
      for _ in 0..<Self.fieldsBeforeDevice { _ = take(until: " ") }
      let file = Self.identity(high: take(until: ":"), low: take(until: " "), inode: take(until: " "))
      if let file, file.inode != 0 { mapped.insert(file) }
      _ = take(until: "\n")
    }
  }

  /// Whether a process was started from this directory, is an interpreter in its project, or has an environment that links
  /// into it.
  mutating func hasProgram(needing entry: FolderEntry, in root: FolderRoot) -> Bool {
    guard entry.isDirectory, let membership = entry.membership else { return false }
    let running = programs ?? processIDs.compactMap(RunningProgram.init)
    programs = running
    if packages == nil, membership.unit?.isUsedByLinks == true { packages = LinkedPackages(of: running) }
    if !ForeignPaths.allAnswer { knowsAllLinks = false }
    let base = resolvedPath(root.path)
    return entry.parts.contains { part in
      let folder = "\(base)/\(part.path.pathText)"
      if packages?.hasOne(in: folder) == true { return true }
      let project = Self.project(of: folder, membership)
      return running.contains { $0.needs(folder, of: project) }
    }
  }

  mutating func jobProcesses() -> [JobProcess] {
    let running = jobs ?? processIDs.compactMap(JobProcess.init)
    jobs = running
    return running
  }

  /// Nil unless this is a build folder whose files an interpreter loads.
  private static func project(of folder: String, _ membership: Membership) -> RunningProgram.Project? {
    guard membership.isBuildFolder, let interpreters = membership.unit?.interpreters, !interpreters.isEmpty else {
      return nil
    }
    let path = FolderPath(folder.utf8).parentPath.pathText
    let workspace = Workspace.projects(above: path, manifests: membership.tool?.profile.manifests ?? []).last
    return RunningProgram.Project(path: path, workspace: workspace ?? path, interpreters: interpreters)
  }

  func contains(_ path: FolderPath, _ status: stat, in root: FolderRoot) -> Bool {
    guard hints[Int(status.identity.inode % Self.hintCount)] || !Self.seesMachine else { return false }
    let listed = FileIdentity(device: root.mount.device, inode: status.identity.inode)
    let isMapped =
      status.isFile && (mapped.contains(listed) || listed != status.identity && mapped.contains(status.identity))
    if isMapped, !root.mount.repeatsInodes { return true }
    if opened.contains(status.identity) { return !status.isFile || !Self.isClosed(path, in: root) }
    // The same number may be another file's: in another subvolume of btrfs, or in another layer of an overlay.
    let isListed = isMapped || locked.contains(listed)
    guard isListed || !Self.seesMachine, status.isFile || status.isFolder else { return false }
    guard let file = try? root.open(path) else { return isListed }
    defer { close(file) }
    return Self.probe(file, in: root) ?? isMapped
  }

  /// The tables may be half a minute old. A file that was being written then must not make newer ones go in its place.
  private static func isClosed(_ path: FolderPath, in root: FolderRoot) -> Bool {
    guard let file = try? root.open(path) else { return false }
    defer { close(file) }
    return isOpenElsewhere(file, in: root) == false
  }

  /// Asks the file itself, which works across namespaces. Nil if it has no lock, and the kernel does not say more.
  private static func probe(_ file: Int32, in root: FolderRoot) -> Bool? {
    isOpenElsewhere(file, in: root) ?? (ToolLocks.take(file) ? nil : true)
  }

  /// The kernel grants a write lease only on a file that nobody else has open or mapped, and only to its owner or root.
  private static func isOpenElsewhere(_ file: Int32, in root: FolderRoot) -> Bool? {
    // An open in the next microseconds sends a signal, so it has to be one that is ignored.
    guard root.mount.isLocal, fcntl(file, setSignal, SIGURG) == 0 else { return nil }
    if fcntl(file, setLease, F_WRLCK) == 0 { return false }
    return errno == EAGAIN ? true : nil
  }

  private static func identity(_ link: UnsafePointer<CChar>, in folder: Int32) -> FileIdentity? {
    var (device, inode): (UInt64, UInt64) = (0, 0)
    return leasehold_identity(folder, link, &device, &inode) == 0 ? FileIdentity(device: device, inode: inode) : nil
  }

  private mutating func add(_ link: UnsafePointer<CChar>, in folder: Int32) {
    if let file = Self.identity(link, in: folder) { opened.insert(file) }
  }

  /// The two halves of a device's number in hex, and an inode.
  static func identity(numbers: String) -> FileIdentity? {
    let texts = numbers.utf8.split(separator: UInt8(ascii: ":"))
    return texts.count == 3 ? identity(high: texts[0], low: texts[1], inode: texts[2]) : nil
  }

  private static func identity<Digits: Collection<UInt8>>(high: Digits, low: Digits, inode: Digits) -> FileIdentity? {
    guard let high = UInt32(String(decoding: high, as: UTF8.self), radix: 16),
      let low = UInt32(String(decoding: low, as: UTF8.self), radix: 16),
      let inode = UInt64(String(decoding: inode, as: UTF8.self))
    else { return nil }
    return FileIdentity(device: leasehold_device(high, low), inode: inode)
  }
}
