import Keyspace
import Primitives

extension SidecarStore {
  /// At most `limit` records below a prefix, each with the rest of its key, and the `after` of the next page.
  func page(
    below prefix: Bytes, after: String?, limit: Int
  ) async throws(SidecarStoreError) -> (items: [(name: String, record: KeyRecord)], next: String?) {
    let all = KeyRange.prefix(prefix)
    let rest = after.flatMap { all.after(prefix + Bytes($0)) } ?? all
    let page = try await range(RangeQuery(rest, limit: Int64(limit)))
    let items = page.records.compactMap { record in record.name(behind: prefix).map { (name: $0, record: record) } }
    return (items, page.more ? items.last?.name : nil)
  }
}
