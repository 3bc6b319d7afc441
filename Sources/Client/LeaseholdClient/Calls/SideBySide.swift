/// Calls `body` for all elements at once. Returns the results in the order of the elements.
func sideBySide<Element: Sendable, Value: Sendable>(
  _ elements: some Sequence<Element>, _ body: @escaping @Sendable (Element) async -> Value
) async -> [Value] {
  await withTaskGroup(of: (place: Int, value: Value).self) { group in
    for (place, element) in elements.enumerated() {
      group.addTask { (place, await body(element)) }
    }
    var results: [(place: Int, value: Value)] = []
    for await result in group { results.append(result) }
    return results.sorted { $0.place < $1.place }.map(\.value)
  }
}
