import CommandSupport
import FolderCleaner
import FolderCore
import FolderIO
import Glibc
import Primitives
import SystemCalls

/// The process that records the uses of one folder between `clean --begin` and `clean --end`. Both find it by a socket whose name
/// follows from the user and the folder, so it needs no file.
///
/// It also ends when its jobs were abandoned, which is when their runners have ended or their time is over, and with its folder.
struct JobRecorder {
  struct Job {
    let runner: ProcessIdentity?
    /// On the monotonic clock.
    let deadlineMilliseconds: Int64

    fileprivate var isAbandoned: Bool { monotonicMilliseconds() > deadlineMilliseconds || runner?.isRunning == false }
  }

  /// The answer to `--end`.
  struct Recording {
    var record: JobRecord
    let flags: [String]
    /// What the exclusions have meant in the working directory of `--begin`.
    let excluded: [String]
  }

  /// The first byte of a request. An answer begins with the text of a failure, which is empty after a success.
  private enum Request: UInt8 {
    case add = 1
    case finish = 2
  }

  /// The recorder inherits its listening socket under this number.
  private static let listenerDescriptor: Int32 = 3
  private static let pollMilliseconds: Int32 = 200
  /// The first answer comes when all folders are watched.
  private static let answerSeconds = 600
  private static let requestSeconds = 10

  private static func socketName(for root: String) -> String {
    "\0leasehold-job-\(geteuid())-\(String(pathHash(FolderPath(root.utf8)), radix: 16))"
  }

  // MARK: The commands' side

  /// Returns false if the folder has a recorder already.
  static func start(for root: String, flags: [String]) throws -> Bool {
    let listener: LocalSocket
    do { listener = try LocalSocket.listening(at: socketName(for: root)) } catch {
      if error.code == EADDRINUSE { return false }
      throw error
    }
    // A CI system waits until all processes have closed the output of a step.
    let nothing = open("/dev/null", O_RDWR | O_CLOEXEC)
    guard nothing >= 0 else { throw JobWatch.Failure("/dev/null: \(describe(errno))") }
    defer { close(nothing) }
    _ = try ChildProcess(
      resolvedPath("/proc/self/exe"), [Invocation.programName, "clean", root, "--record"] + flags,
      environment: ChildProcess.environment,
      descriptors: [0: nothing, 1: nothing, 2: nothing, listenerDescriptor: listener.descriptor])
    return true
  }

  static func add(_ job: Job, for root: String) throws {
    var request = ByteWriter()
    request.writeByte(Request.add.rawValue)
    request.writeSigned(job.deadlineMilliseconds)
    request.writeFixed(job.runner?.id ?? 0)
    request.writeVarint(job.runner?.startTicks ?? 0)
    _ = try ask(request.bytes, for: root)
  }

  static func finish(for root: String) throws -> Recording {
    var answer = try ask([Request.finish.rawValue], for: root)
    let flags = try (0..<answer.readCount()).map { _ in try answer.readText() }
    let excluded = try (0..<answer.readCount()).map { _ in try answer.readText() }
    var record = JobRecord(begunAtMilliseconds: try answer.readSigned())
    for _ in 0..<(try answer.readCount()) { record.usedKeys.insert(try answer.readFixed()) }
    return Recording(record: record, flags: flags, excluded: excluded)
  }

  private static func ask(_ request: [UInt8], for root: String) throws -> ByteReader {
    guard let socket = try? LocalSocket.connected(to: socketName(for: root)), socket.isWithOwnUser else {
      throw JobWatch.Failure(
        """
        no --begin of this user is recording it. A recording ends after --timeout, when the program that runs \
        the job's steps exits, or when the folder is replaced
        """)
    }
    try socket.send(request)
    var answer = ByteReader(try socket.receive(patienceSeconds: answerSeconds))
    guard let failure = try? answer.readText() else {
      throw JobWatch.Failure("its recorder has ended without an answer")
    }
    guard failure.isEmpty else { throw JobWatch.Failure(failure) }
    return answer
  }

  // MARK: The recorder's side

  private let watch: Result<JobWatch, any Error>
  private let flags: [String]
  /// Jobs that overlap share the recording, so that neither deletes what the other has used.
  private var jobs: [Job]

  init(_ options: CleanCommand) {
    Self.detach()
    watch = Result { try JobWatch(options.cleaner(of: options.roots[0])) }
    flags = options.flagsOfRecorder
    jobs = []
    // A recorder must not keep the folder of a step in use. If this fails, it only does that.
    _ = chdir("/")
  }

  /// Leaves the step's session, and closes what the step has passed on.
  private static func detach() {
    setsid()
    let names = (try? FolderRoot(path: "/proc/self/fd"))?.names(in: []) ?? []
    for descriptor in names.compactMap({ Int32($0.pathText) }) where descriptor > listenerDescriptor {
      let isInherited = fcntl(descriptor, F_GETFD) == 0
      if isInherited { close(descriptor) }
    }
  }

  mutating func run() throws {
    let listener = LocalSocket(descriptor: Self.listenerDescriptor)
    let firstRequestDeadline = monotonicMilliseconds() + Int64(Self.requestSeconds) * 1_000
    var hasHadJob = false
    while hasHadJob ? !jobs.isEmpty : monotonicMilliseconds() < firstRequestDeadline {
      if let connection = listener.accept(withinMilliseconds: Self.pollMilliseconds), connection.isWithOwnUser {
        try connection.send(answer(to: try connection.receive(patienceSeconds: Self.requestSeconds)))
        hasHadJob = true
      }
      jobs.removeAll(where: \.isAbandoned)
      guard case .success(let watch) = watch else { continue }
      guard watch.cleaner.folder.root.isCurrent else { return }
      watch.catchUp()
    }
  }

  private mutating func answer(to bytes: [UInt8]) -> [UInt8] {
    var answer = ByteWriter()
    do {
      var request = ByteReader(bytes)
      let watch = try watch.get()
      answer.writeText("")
      switch Request(rawValue: try request.readByte()) {
      case .add:
        let deadline = try request.readSigned()
        let runner = ProcessIdentity(id: try request.readFixed(), startTicks: try request.readVarint())
        jobs.append(Job(runner: runner.id == 0 ? nil : runner, deadlineMilliseconds: deadline))
      case .finish:
        jobs = []
        write(try watch.finish(), excluded: watch.cleaner.folder.rules.settings.excluded, to: &answer)
      case nil: throw JobWatch.Failure("another version of Leasehold is recording it")
      }
    } catch {
      answer = ByteWriter()
      answer.writeText("\(error)")
    }
    return answer.bytes
  }

  private func write(_ record: JobRecord, excluded: [String], to answer: inout ByteWriter) {
    for texts in [flags, excluded] {
      answer.writeCount(texts.count)
      for text in texts { answer.writeText(text) }
    }
    answer.writeSigned(record.begunAtMilliseconds)
    answer.writeCount(record.usedKeys.count)
    for key in record.usedKeys { answer.writeFixed(key) }
  }
}
