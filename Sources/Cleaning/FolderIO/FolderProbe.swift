import CFolders
import FolderCore
import Glibc
import SystemCalls

/// Answers the questions of the rules about one folder. It opens no file but a cache tag, the mark of a checkout, and a
/// possible database or index.
struct FolderProbe: FolderContent {
  /// A sample lists at most this many folders.
  private static let maxListings = 128
  /// It takes at most this many subfolders of each, and goes at most this deep.
  private static let maxSubfolders = 16
  private static let maxDepth = 7

  let root: FolderRoot
  let path: FolderPath
  let rules: FolderRules
  /// It spares most system calls. No name of it must have been taken yet.
  var listing: FolderListing?
  var readsFiles = true
  /// Set for a folder above the root: the subfolder that leads to the root. The sample then has only the other
  /// subfolders that may be an index.
  var wayToRoot: [UInt8]?

  func has(_ sign: String) -> Bool { listing?.mayHave(sign) != false && root.has(sign, in: path) }

  func hasFile(_ name: String, beginningWith text: String) -> Bool {
    guard listing?.mayHave(name) != false else { return false }
    return root.file(at: path.appending(name: name.utf8), beginsWith: text)
  }

  var isCacheHome: Bool {
    guard path.isEmpty || path.lastName.elementsEqual(".cache".utf8) else { return false }
    return RootGuard.isCacheHome(resolvedPath(root.shown(path)))
  }

  /// A folder that cannot be read has an empty sample, and the walk reports it.
  func sample(_ extent: FolderSample.Extent) -> FolderSample {
    let name = path.isEmpty ? FolderPath(resolvedPath(root.path).utf8).lastName : path.lastName
    var sample = FolderSample(name: name)
    guard let listing = listing ?? (try? FolderListing(root.open(path, flags: O_DIRECTORY), order: .inodes)) else {
      return sample
    }
    var probe = self
    probe.listing = listing
    probe.fill(&sample, listings: extent == .tree ? Self.maxListings : 1, depth: 0)
    guard extent != .names else { return sample }
    sample.isTagged = probe.has(FolderRules.cacheTag)
    guard readsFiles else { return sample }
    let files = IndexProbe(root: root, folder: path)
    sample.findDatabases { files.isDatabase($0, in: listing.descriptor) }
    let isComplete = extent == .tree || sample.subfolderCount == 0
    if isComplete, wayToRoot == nil { sample.index = files.index(among: sample.indexCandidates) }
    return sample
  }

  /// `listings` includes this folder's own.
  private func fill(_ sample: inout FolderSample, listings: Int, depth: Int) {
    guard let listing else { return }
    let room = depth < Self.maxDepth ? min(Self.maxSubfolders, listings - 1) : 0
    var chosen: [Subfolder] = []
    listing.peek { name, isFolder in
      guard !name.nameBytes.starts(with: FolderRules.ownPrefix.utf8), strcmp(name, "lost+found") != 0 else { return }
      guard isFolder else { return sample.addFile(named: name.nameBytes, rules) }
      let kind = sample.addFolder(named: name.nameBytes)
      guard room > 0, isWanted(name, kind) else { return }
      let candidate = Subfolder(name: name, kind)
      chosen.insert(candidate, at: chosen.firstIndex { candidate.order < $0.order } ?? chosen.count)
      if chosen.count > room { chosen.removeLast() }
    }
    for subfolder in chosen {
      let share = (listings - 1) / chosen.count
      if let inner = self.sample(of: subfolder.name, in: listing, listings: share, depth: depth + 1) {
        sample.subfolders.append(inner)
      }
    }
  }

  private func isWanted(_ name: UnsafePointer<CChar>, _ kind: FolderKind) -> Bool {
    guard let wayToRoot else { return kind.isTelling || name.nameBytes.first != UInt8(ascii: ".") }
    let mayBeIndex = kind == .index || kind == .possibleIndex || strcmp(name, "db") == 0
    return mayBeIndex && !name.nameBytes.elementsEqual(wayToRoot)
  }

  /// Nil for another mount, and for a folder that cannot be read.
  private func sample(of name: UnsafePointer<CChar>, in parent: FolderListing, listings: Int, depth: Int)
    -> FolderSample?
  {
    guard leasehold_is_mount(parent.descriptor, name) == 0 else { return nil }
    let inner = path.appending(name: name.nameBytes)
    var sample = FolderSample(name: name.nameBytes)
    let descriptor = try? root.open(inner, name, in: parent.descriptor, flags: O_DIRECTORY)
    guard let descriptor, let listing = try? FolderListing(descriptor, order: .sample) else { return nil }
    let probe = FolderProbe(root: root, path: inner, rules: rules, listing: listing)
    if FolderRules.isCheckout(probe.has) {
      sample.identity = .checkout
    } else if let tool = ToolFolder(at: inner, in: rules.catalog, has: probe.has) {
      sample.identity = tool.layout.whole == nil ? .toolCache : .buildFolder
    } else {
      probe.fill(&sample, listings: listings, depth: depth)
    }
    return sample
  }
}

/// A subfolder that a sample may take. The order depends only on its name, so each walk takes the same ones.
private struct Subfolder {
  let name: UnsafePointer<CChar>
  let order: UInt64

  init(name: UnsafePointer<CChar>, _ kind: FolderKind) {
    self.name = name
    let hash = nameHash(name.nameBytes) >> 1
    order = kind.isTelling ? hash : hash | 1 << 63
  }
}
