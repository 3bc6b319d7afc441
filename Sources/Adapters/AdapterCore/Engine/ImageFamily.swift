/// The images of an engine at one moment, and which are built on which.
///
/// The classic builder and podman name an image's parent. BuildKit does not, and neither does a registry. Then each image whose
/// layers are the beginning of this one's counts as a base. Of two images with the same layers, the older may be the base.
package struct ImageFamily: Sendable {
  /// By ID.
  package private(set) var images: [String: EngineImage] = [:]
  /// All bases of each image, and the reverse.
  private var bases: [String: Set<String>] = [:]
  private var dependents: [String: Set<String>] = [:]
  /// By `ImageName.normal`. podman may have `localhost/a` beside `docker.io/library/a`.
  private var named: [String: Set<String>] = [:]
  /// The images that name this one as their parent.
  private var children: [String: [String]] = [:]

  package init(_ all: [EngineImage] = []) {
    var byLayers: [ArraySlice<String>: [EngineImage]] = [:]
    for image in all {
      images[image.id] = image
      byLayers[image.layers[...], default: []].append(image)
      if let parent = image.parent { children[parent, default: []].append(image.id) }
      for name in image.tags + image.digests { named[ImageName.normal(name), default: []].insert(image.id) }
    }
    for image in all {
      let ancestors = ancestors(of: image)
      // The first ancestor may have been built on something else.
      let eldest = ancestors.last ?? image
      let below = eldest.layers.indices.flatMap { byLayers[eldest.layers[...$0]] ?? [] }
      let older = below.filter { $0.layers.count < eldest.layers.count || $0.createdSeconds < eldest.createdSeconds }
      let ids = Set((ancestors + older).map(\.id)).subtracting([image.id])
      bases[image.id] = ids
      for base in ids { dependents[base, default: []].insert(image.id) }
    }
  }

  /// The parent first. The bound ends a circle, which only a broken engine reports.
  private func ancestors(of image: EngineImage) -> [EngineImage] {
    Array(sequence(first: image) { $0.parent.flatMap { images[$0] } }.dropFirst().prefix(images.count))
  }

  package func bases(of id: String) -> Set<String> { bases[id] ?? [] }
  package func dependents(of id: String) -> Set<String> { dependents[id] ?? [] }

  /// An image without a name that has children is a step of a build. The engine removes it with its last child.
  package func isStep(_ id: String) -> Bool { children[id] != nil && images[id]?.names.isEmpty == true }

  /// The steps that the engine removes together with this image.
  package func steps(of id: String) -> [String] {
    guard let image = images[id] else { return [] }
    return ancestors(of: image).map(\.id).prefix { isStep($0) && children[$0]?.count == 1 }
  }

  /// The image with which this one goes: itself, unless it is a step on the way to a single image.
  package func owner(of id: String) -> String {
    isStep(id) ? dependents(of: id).first { !isStep($0) && steps(of: $0).contains(id) } ?? id : id
  }

  /// What the image adds to its largest base that is an entry. Layers that it shares with other images are included.
  package func ownBytes(of id: String) -> Int64 {
    let shared = bases(of: id).filter { !isStep($0) }.compactMap { images[$0]?.sizeBytes }.max() ?? 0
    return max(0, (images[id]?.sizeBytes ?? 0) - shared)
  }

  /// The images that a user may have meant by this text.
  package func images(called text: String) -> Set<String> {
    if let id = ImageName.id(text) { return images[id] == nil ? [] : [id] }
    let name = ImageName.normal(text)
    if let ids = named[name] { return ids }
    // podman completes a short name by its list of registries.
    let completed = named.filter { $0.key.hasSuffix("/" + name) }.values.joined()
    guard let digits = ImageName.idPrefix(text) else { return Set(completed) }
    return Set(completed).union(images.keys.filter { $0.hasPrefix(digits) })
  }

  /// Forgets an image that the engine has removed, with its steps.
  package mutating func remove(_ id: String) {
    for gone in [id] + steps(of: id) {
      guard let image = images.removeValue(forKey: gone) else { continue }
      for base in bases.removeValue(forKey: gone) ?? [] { dependents[base]?.remove(gone) }
      for name in image.tags + image.digests { named[ImageName.normal(name)]?.remove(gone) }
      guard let parent = image.parent else { continue }
      let siblings = children[parent, default: []].filter { $0 != gone }
      children[parent] = siblings.isEmpty ? nil : siblings
    }
  }
}
