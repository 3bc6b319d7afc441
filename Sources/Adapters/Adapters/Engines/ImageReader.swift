import AdapterCore
import EngineAPI

/// Lists an engine's images with their layers and parts. These take a call for each image, so they are remembered.
struct ImageReader {
  struct Reading {
    var images: [EngineImage] = []
    /// The wall times at which the new images were named.
    var tagged: [EngineLedger.Thing: Int64] = [:]
  }

  /// By ID.
  private var known: [String: EngineImage] = [:]

  /// An image that the engine cannot describe has a `readFailure`, and is asked for again the next time.
  mutating func read(_ client: EngineClient, withPlatforms: Bool) throws(EngineFailure) -> Reading {
    var reading = Reading()
    for var image in try client.images(withPlatforms: withPlatforms) {
      if let former = known[image.id], former.readFailure == nil, Self.hasSameContent(image, former) {
        image.layersOfPlatforms = former.layersOfPlatforms
        image.taggedAtMilliseconds = former.taggedAtMilliseconds
        image.partDigests = former.partDigests
      } else {
        guard let described = try Self.described(image, by: client) else { continue }
        image = described
        // The last use of an image is unknown at the first start, so it ranks by when it was tagged or made.
        reading.tagged[.image(id: image.id)] = image.taggedAtMilliseconds
      }
      reading.images.append(image)
    }
    known = Dictionary(reading.images.map { ($0.id, $0) }) { first, _ in first }
    return reading
  }

  /// Whether there is a manifest list that the last reading does not have in this state.
  func haveListsChanged(_ client: EngineClient) throws(EngineFailure) -> Bool {
    try client.manifestLists().contains { list in known[list.id].map { Self.hasSameContent(list, $0) } != true }
  }

  /// Under the same ID, an image can get further platforms, and a list other parts.
  private static func hasSameContent(_ image: EngineImage, _ former: EngineImage) -> Bool {
    guard image.isList else { return image.platforms == former.platforms }
    return image.manifestDigests == former.manifestDigests && image.sizeBytes == former.sizeBytes
  }

  /// Nil if it has gone.
  private static func described(_ listed: EngineImage, by client: EngineClient) throws(EngineFailure) -> EngineImage? {
    var image = listed
    do throws(EngineFailure) {
      if image.isList {
        guard let digests = try client.partDigests(ofList: image.id) else { return nil }
        image.partDigests = digests
      } else {
        guard let details = try client.details(of: image) else { return nil }
        image.layersOfPlatforms = details.layersOfPlatforms
        image.taggedAtMilliseconds = details.taggedAtMilliseconds
      }
    } catch {
      guard error.isAnswer, !error.isNotPermitted else { throw error }
      image.readFailure = error.description
    }
    return image
  }
}
