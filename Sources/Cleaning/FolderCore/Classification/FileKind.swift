/// What a file is, by the conventions that its name follows. No kind belongs to one program: that is a profile's job.
package enum FileKind: Int, Sendable {
  /// Its name has a digest, so a program has chosen it.
  case digest
  /// An archive, a package or a disk image.
  case archive
  /// A report, a picture, a log or an object file. Stores of artifacts have such files, and so do projects.
  case document
  /// Text that people write by hand, such as Markdown.
  case note
  /// It describes the files beside it, as `metadata.json` does.
  case metadata
  /// It says that the files beside it are complete.
  case stamp
  case sharedLibrary
  case license
  case source
  /// It makes its folder a project or a package.
  case manifest
  case settings
  /// A database, an index or a lock.
  case database
  case credentials
  /// The settings of a person's shell and editor, which every home has.
  case dotfile
  /// See `ProgramFiles`.
  case programFile
  /// The name says nothing.
  case other

  /// Whether such a file shows that a program keeps its state in the folder.
  var isState: Bool { self == .settings || self == .database || self == .credentials }
}

/// Finds the kind of a file.
struct FileNames: Sendable {
  /// The length of the hash that bundlers put into the name of a script.
  private static let bundleHashDigits = 8

  private static let byExtension = NameTable<FileKind>([
    .archive: """
    7z aab aar apk appimage br bz2 conda cpio crate deb dmg ear egg gem gz img ipa iso jar lz lz4 lzma msi nar nupkg
    qcow2 rar rpm snap squashfs tar tbz2 tgz txz vmdk war whl xz zip zst
    """,
    .document: """
    a aux class css csv d doc docx eps gif htm html ico jpeg jpg log map mov mp3 mp4 o obj odp ods odt out pdf png ppt
    pptx pyc rtf sql svg tif tiff toc tsv ttf wav webp woff woff2 xls xlsx
    """,
    .note: "adoc markdown md org rst",
    .sharedLibrary: "so",
    .source: """
    asm bash bat bib c cc cjs clj cls cmake coffee cpp cs cu cxx dart el elm erl ex exs f90 fish fs go gradle groovy h
    hcl hh hpp hs ino ipynb java jl js jsx kt kts less lisp lua m mjs mk ml mli mm nim nix php pl pm proto ps1 py pyi r
    rb rkt rmd rs s sass scala scm scss sh sol sty sv svelte swift tcl tex tf ts tsx typ v vb vhd vim vue zig zsh
    """,
    .manifest: "cabal csproj fsproj gemspec nuspec podspec rockspec sln vcxproj",
    .settings: "cfg cnf conf ini plist prefs properties toml",
    .database: "aof bdb bolt db db3 dbf duckdb gdbm ibd ldb lmdb mdb rdb sqlite sqlite3 sst wt",
    .credentials: "env jks kdbx key keystore ovpn p12 pem pfx ppk tfstate tfvars",
  ])

  /// Files of these formats may be anything, so the words in their names decide.
  private static let generalFormats = NameTable<FileKind>([.document: "json txt xml yaml yml", .other: "bin dat"])

  private static let byWord = NameTable<FileKind>([
    .metadata: "info manifest meta metadata state version",
    .stamp: "complete completed extracted installed ok stamp unpacked",
    .license: "copying licence license",
    .settings: "config configuration preferences prefs settings",
    .database: "catalog current database db idx index journal lock registry repositories repository shm storage wal",
    .credentials: "cookies credential credentials password passwords secret secrets token tokens",
  ])

  private let byName: NameTable<FileKind>

  /// `manifests` are those of the profiles.
  init(manifests: [String]) {
    byName = NameTable([
      .document: "thumbs.db",
      .manifest: manifests.joined(separator: " "),
      .manifest: """
      build.zig composer.json deno.json dune-project gemfile gnumakefile justfile makefile meson.build mix.exs
      pubspec.yaml rakefile sconstruct
      """,
      .database: ".lock",
      .credentials: """
      .env .htpasswd .netrc .npmrc .pgpass .pypirc auth.json authorized_keys id_dsa id_ecdsa id_ed25519 id_rsa
      kubeconfig
      """,
      .dotfile: """
      .bash_aliases .bash_history .bash_login .bash_logout .bash_profile .gitconfig .gitignore .htaccess .profile
      .zprofile .zsh_history .zshenv
      """,
    ])
  }

  /// `isProgramFile` is asked only if the whole name is not known.
  func kind(of name: Name, isProgramFile: () -> Bool) -> FileKind {
    if name.hasDigest { return .digest }
    if let kind = byName[name] { return kind }
    if isProgramFile() { return .programFile }
    if name.isHidden, name.ends(with: "rc") { return .dotfile }
    guard let fileExtension = name.fileExtension else {
      let isOnlyExtension = name.isHidden && Self.byExtension[name.onlyWord] == .database
      return isOnlyExtension ? .database : Self.byWord[name.lastWord] ?? .other
    }
    if let kind = Self.byExtension[fileExtension] { return Self.isBundledScript(name) ? .document : kind }
    if name.contains(".so.") { return .sharedLibrary }
    guard let usual = Self.generalFormats[fileExtension] else { return Self.byWord[name.lastWord] ?? .other }
    let words = name.withoutExtension
    let kindByFirstWord = Self.byWord[words.firstWord].flatMap { $0 == .settings || $0 == .credentials ? $0 : nil }
    return Self.byWord[words.lastWord] ?? kindByFirstWord ?? usual
  }

  private static func isBundledScript(_ name: Name) -> Bool {
    guard name.ends(with: ".js") else { return false }
    return name.ends(with: ".min.js") || name.hasRun(of: bundleHashDigits, where: \.isHexDigit)
  }
}
