/// What the user can say to have something deleted that stays for lack of evidence.
package struct Remedy: Hashable, Sendable {
  package enum Word: Hashable, Sendable {
    /// Naming the folder is enough.
    case name
    /// For blobs that a few other files keep.
    case unitFile
    /// For packages and programs, which go whole.
    case depth(Int)
  }

  /// Puts a remedy into the words of the user's command or config file.
  package typealias Step = @Sendable (Remedy) -> String

  /// Completes a sentence that offers a remedy.
  package static let risk = "Nothing is known to make these files again, so data or a program may be lost"

  /// The folder to name; empty for the root.
  package let folder: FolderPath
  package let word: Word

  init(_ word: Word, for folder: FolderPath = []) {
    self.folder = folder
    self.word = word
  }

  /// Nil if the user need not give one.
  package var unit: String? {
    switch word {
    case .name: nil
    case .unitFile: FolderSettings.Unit.file.text
    case .depth(let depth): FolderSettings.Unit.depth(depth).text
    }
  }

  package var flags: [String] { unit.map { ["--unit", $0] } ?? [] }
}
