extension String {
  /// The part of this absolute path below a folder: empty for the folder itself, and nil if the path is outside.
  package func path(below folder: String) -> String? {
    let prefix = (folder == "/" ? folder : folder + "/").utf8
    if self == folder { return "" }
    return utf8.starts(with: prefix) ? String(decoding: utf8.dropFirst(prefix.count), as: UTF8.self) : nil
  }
}
