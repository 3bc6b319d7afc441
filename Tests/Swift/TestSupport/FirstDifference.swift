/// Says where two collections differ first; nil if they are equal.
///
/// Use `#expect(firstDifference(a, b) == nil)` for more than about a thousand elements. When `#expect(a == b)` fails, it
/// searches for the shortest list of changes between the two, which takes minutes for large collections and blocks a
/// thread that other tests need.
@inlinable
package func firstDifference<Items: Collection & Equatable>(_ first: Items, _ second: Items) -> String?
where Items.Element: Equatable {
  // Usually they are equal, and this comparison is the fastest.
  if first == second { return nil }
  let counts = "\(first.count) and \(second.count) elements"
  for (position, (one, other)) in zip(first, second).enumerated() where one != other {
    return
      "\(String(describing: one).prefix(200)) and \(String(describing: other).prefix(200)) at \(position) of \(counts)"
  }
  return "\(counts), equal as far as both go"
}
