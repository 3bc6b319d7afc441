import LogStorage
import Logging
import PeerProtocol
import PeerTransport
import Primitives
import Raft
import StateMachine
import StateStorage
import Synchronization

/// Receives the other members' messages: hands them to the raft thread, and writes incoming states to files.
final class NodePeerReceiver: PeerReceiver {
  private let inbox: Mailbox<NodeEvent>
  private let applied: AppliedState
  private let store: any StateStore
  private let folder: String
  private let logger: Logger
  private let nextFile = Atomic<Int>(0)

  /// - Parameter folder: the state's directory, which receives the files of incoming states.
  init(
    inbox: Mailbox<NodeEvent>, applied: AppliedState, store: any StateStore, folder: String, logger: Logger
  ) {
    self.inbox = inbox
    self.applied = applied
    self.store = store
    self.folder = folder
    self.logger = logger
  }

  func received(_ messages: [PeerMessage], from sender: UInt64) { inbox.post(.received(messages, from: sender)) }

  func disconnected(_ peer: UInt64) { inbox.post(.disconnected(peer)) }

  func expelled(by peer: UInt64) { inbox.post(.expelled) }

  func describe() -> [UInt8] { Testimony(cluster: applied.withLock { $0.machine.cluster }, log: nil).encoded }

  func describe(to member: UInt64, hasLostData: Bool, _ answer: @escaping @Sendable ([UInt8]) -> Void) {
    if hasLostData {
      let (id, name) = (hexadecimal(member), applied.withLock { $0.machine.cluster.member(member)?.name })
      logger.warning(
        """
        a member has lost data and ends: run 'leasehold cluster replace \(name ?? "NAME")' on the machine that has \
        the cluster's 'authority' folder. If the cluster was not created by 'leasehold cluster init', run 'etcdctl \
        member remove \(id)' instead, and add the member again with an empty data directory
        """,
        metadata: ["member": "\(name ?? id)"])
    }
    inbox.post(.testify(about: member) { answer($0.encoded) })
  }

  func snapshotOffered(_ offer: SnapshotOffer, from sender: UInt64) throws(SnapshotRefusal) -> any SnapshotSink {
    let message: Message
    do throws(DecodingFailure) { message = try Message(decoding: offer.mark) } catch {
      throw .unwanted("its description cannot be decoded: \(error)")
    }
    guard case .snapshot(let mark) = message.body, message.from == sender else {
      throw .unwanted("its description is not that of a snapshot from the sending member")
    }
    let known = applied.withLock { $0.machine.appliedIndex }
    guard mark.last.index > known else { throw .unwanted("this member has applied entry \(known) already") }
    let number = nextFile.wrappingAdd(1, ordering: .relaxed).newValue
    let path = "\(folder)/\(StateEngine.incomingFilePrefix)\(number).snapshot"
    logger.info("receiving a snapshot from the leader", metadata: ["index": "\(mark.last.index)", "from": "\(sender)"])
    do throws(DiskFailure) {
      return try StateSink(path: path, message, mark, store: store, inbox: inbox, logger: logger)
    } catch {
      throw .failed("\(error)")
    }
  }
}

/// Receives a state: writes its bytes to a file. When the file is complete, the engine prepares a state from it beside
/// the current one, and the raft thread decides whether to install it.
///
/// The file is temporary: it is removed when it has been read, or at the next start.
private final class StateSink: SnapshotSink, @unchecked Sendable {
  // Not synchronized: calls come one at a time.
  private let path: String
  private let message: Message
  private let mark: SnapshotMark
  private let store: any StateStore
  private let inbox: Mailbox<NodeEvent>
  private let logger: Logger
  private let disk = POSIXDisk()
  private var file: (any DiskFile)?
  private var offset = 0

  init(
    path: String, _ message: Message, _ mark: SnapshotMark, store: any StateStore, inbox: Mailbox<NodeEvent>,
    logger: Logger
  ) throws(DiskFailure) {
    self.path = path
    self.message = message
    self.mark = mark
    self.store = store
    self.inbox = inbox
    self.logger = logger
    file = try disk.open(path, create: true)
  }

  func append(_ bytes: [UInt8]) throws(SnapshotRefusal) {
    guard let file else { throw .failed("the file is closed") }
    do throws(DiskFailure) { try file.write(bytes, at: offset) } catch { throw .failed("\(error)") }
    offset += bytes.count
  }

  func restart() throws(SnapshotRefusal) {
    file?.close()
    do throws(DiskFailure) { file = try disk.open(path, create: true) } catch { throw .failed("\(error)") }
    offset = 0
  }

  /// Prepares the state and removes the file, which is not needed once the prepared state is durable.
  func finish() throws(SnapshotRefusal) {
    file?.close()
    file = nil
    defer { removeFile() }
    let state: ReceivedState
    do throws(StorageError) {
      let (prepared, machine) = try store.prepareReplacement(fromSnapshotAt: path)
      state = ReceivedState(message: message, mark: mark, prepared: prepared, machine: machine)
    } catch {
      throw .failed("\(error)")
    }
    guard machineMatches(state.machine) else {
      state.discard(from: store, logger)
      throw .corrupt
    }
    inbox.post(.snapshotReady(state))
  }

  private func machineMatches(_ machine: StateMachine) -> Bool {
    machine.appliedIndex == mark.last.index && machine.appliedTerm == mark.last.term
  }

  func abandon() {
    file?.close()
    file = nil
    removeFile()
  }

  private func removeFile() {
    do throws(DiskFailure) { try disk.remove(path) } catch {
      logger.warning(
        "cannot delete a snapshot file received from the leader; it will be deleted at the next start: \(error)")
    }
  }
}

/// A state from another member, stored beside the current one.
struct ReceivedState: Sendable {
  /// The leader's message that announced the state.
  let message: Message
  let mark: SnapshotMark
  let prepared: PreparedState
  let machine: StateMachine

  /// Removes the prepared state, which is not wanted.
  func discard(from store: any StateStore, _ logger: Logger) {
    do throws(StorageError) { try store.discard(prepared) } catch {
      logger.warning(
        "cannot delete a received snapshot that is no longer needed; it will be deleted at the next start: \(error)")
    }
  }
}
