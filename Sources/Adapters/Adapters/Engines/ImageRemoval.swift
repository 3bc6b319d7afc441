import AdapterCore
import EngineAPI
import TextFormats

/// Removes one image with all its names, or leaves it with all. No call has `force`.
///
/// Without force, the engines remove an image by its ID only if it has one name. The others go first, and come back if the
/// image stays.
struct ImageRemoval {
  enum Result {
    case done
    /// It has been used, or has got other names or a container, since it was listed.
    case overtaken
    /// podman would remove it, and its files would vanish from the mount.
    case mounted
  }

  private static let maxAttemptsOnFullDisk = 3

  let client: EngineClient
  /// As it was listed.
  let image: EngineImage
  /// Whether it may go although podman has it mounted.
  let ignoresMount: Bool
  /// The engines have no conditional removal, so this is asked at the last moment before each call.
  let isUsed: () -> Bool
  let report: (String) -> Void

  /// Docker's API would take a manifest list for its image of this platform, so a list goes through podman's own.
  private var idInCalls: String { image.isList ? image.id : "sha256:\(image.id)" }

  /// `key` is the name that stays to the end.
  func perform(key: String) throws(EngineFailure) -> Result {
    guard let present = try find(idInCalls) else { return .done }
    guard present.image.tags == image.tags else { return .overtaken }
    if present.isMounted, !ignoresMount { return .mounted }
    // podman counts a digest as a name only if the image was pulled by it.
    let names = client.isPodman ? image.tags + image.pulledDigests : image.names
    let last = names.contains(key) ? key : names.first
    var touched: [String] = []
    defer { restore(touched) }
    for name in names where name != last {
      // A digest goes together with the last tag of its repository.
      guard let holder = try find(name)?.image else { continue }
      guard holder.id == image.id, !isUsed() else { return .overtaken }
      touched.append(name)
      try delete(name)
    }
    if isUsed() { return .overtaken }
    // An engine may drop the last name before it fails.
    if let last { touched.append(last) }
    try delete(idInCalls)
    touched = []
    return .done
  }

  /// The image that has this name or ID now.
  private func find(_ name: String) throws(EngineFailure) -> (image: EngineImage, isMounted: Bool)? {
    if image.isList, let list = try client.manifestLists().first(where: { $0.id == name || $0.tags.contains(name) }) {
      return (list, false)
    }
    guard let facts = try client.inspect(name) else { return nil }
    guard let found = EngineImage(facts) else { throw .nonsense("it does not describe the image \(name)") }
    // Docker names this folder for every image.
    return (found, client.isPodman && facts["GraphDriver"]?["Data"]?["MergedDir"] != nil)
  }

  /// On a full disk, Docker drops a name and then fails to store its list of names. The second call needs no space.
  private func delete(_ name: String) throws(EngineFailure) {
    let collection = image.isList ? "/libpod/manifests/" : "/images/"
    let target = collection + EngineClient.escaped(name)
    for attempt in 1...Self.maxAttemptsOnFullDisk {
      do throws(EngineFailure) {
        // podman 4 answers 200 if it cannot remove a list.
        guard case .array(let errors)? = try client.call("DELETE", target)["Errors"],
          case .text(let text)? = errors.first
        else { return }
        throw .refused(status: 500, message: text)
      } catch {
        if error.isNotFound { return }
        guard error.isOfFullDisk, attempt < Self.maxAttemptsOnFullDisk else { throw error }
      }
    }
  }

  /// A name that another image has taken meanwhile stays there.
  private func restore(_ names: [String]) {
    let collection = image.isList ? "/libpod/images/" : "/images/"
    for name in names where image.tags.contains(name) {
      let repository = ImageName.repository(of: name)
      let tag = String(name.dropFirst(repository.count + 1))
      let query = "repo=\(EngineClient.escaped(repository))&tag=\(EngineClient.escaped(tag))"
      do throws(EngineFailure) {
        if try find(name) == nil { try client.call("POST", "\(collection)\(idInCalls)/tag?\(query)") }
      } catch {
        // The image itself has gone.
        if error.isNotFound { return }
        report(
          """
          an image was kept, but has lost its name \(name): \(error); `docker tag \(image.id) \(name)` restores \
          the name
          """)
      }
    }
  }
}
