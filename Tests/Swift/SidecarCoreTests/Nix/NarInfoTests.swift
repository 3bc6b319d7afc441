import Primitives
import SidecarCore
import TestSupport
import Testing
import TextFormats

/// What a narinfo names, and which keys `refs=nix` treats specially.
@Suite struct NarInfoTests {
  private let own = String(repeating: "a", count: 32)
  private let other = String(repeating: "z9", count: 16)

  private func needs(_ text: String, below folder: String = "") throws -> (all: [Bytes], nar: Bytes?) {
    try #require(NixKey(Bytes("\(folder)\(own).narinfo"))).needs(of: try NarInfo(Array(text.utf8)))
  }

  @Test("A narinfo needs its nar and the paths that it refers to, but not itself", arguments: ["", "team/a/"])
  func references(folder: String) throws {
    let text = """
      StorePath: /nix/store/\(own)-hello
      URL: nar/1w1f.nar.xz
      NarHash: sha256:1impfw8zdgisxkghq9a3q7cn7jb9zyzgxdydiamp8z2nlyyl0h5h
      References: \(own)-hello \(other)-glibc-2.40
      Deriver: \(String(repeating: "b", count: 32))-hello.drv

      """
    let nar = Bytes(folder + "nar/1w1f.nar.xz")
    for text in [text, text.replacing("\n", with: "\r\n"), String(text.dropLast())] {
      let found = try needs(text, below: folder)
      #expect(found.all == [nar, Bytes("\(folder)\(other).narinfo")] && found.nar == nar)
    }
  }

  @Test(
    "The URL of a nar is relative to the folder of its narinfo",
    arguments: [
      ("nar/x.nar?hash=1", "c/nar/x.nar"), ("./nar//x%2By.nar", "c/nar/x+y.nar"), ("../nar/x.nar", "nar/x.nar"),
      ("/nar/x.nar", "c/nar/x.nar"), ("../../x.nar", nil), ("..", nil),
    ] as [(String, String?)])
  func relative(url: String, key: String?) throws {
    let found = try needs("URL: \(url)\nReferences: \n", below: "c/")
    #expect(found.nar == key.map { Bytes($0) } && found.all == (key.map { [Bytes($0)] } ?? []))
  }

  @Test("A nar with an absolute URL is kept if it is here, and not missed if it is elsewhere")
  func absolute() throws {
    let found = try needs("URL: https://cache.example/c/nar/x.nar\n", below: "c/")
    #expect(found.all == ["c/nar/x.nar"] && found.nar == nil)
    #expect(try needs("URL: s3://bucket/x.nar\n").all == [])
  }

  @Test("A text without a URL is told from a compressed file")
  func failures() {
    for text in ["", "<html>\n", "URL: \nReferences: \n"] {
      #expect(throws: NarInfo.Failure.noURL) { try NarInfo(Array(text.utf8)) }
    }
    #expect(throws: NarInfo.Failure.notText) { try NarInfo([0xfd, 0x37, 0x7a, 0x58, 0x5a, 0]) }
  }

  @Test(
    "Other keys are not narinfo files",
    arguments: [
      "", ".narinfo", "HASH", "HASH.ls", "xHASH.narinfo", "HASH.narinfo/x", "HASH.narinfo.refs-1", "nar/HASH.nar",
    ])
  func otherKeys(key: String) { #expect(NixKey(Bytes(key.replacing("HASH", with: own))) == nil) }

  @Test("Only refs=nix pins nix-cache-info, and renews a listing with its narinfo")
  func sideFiles() throws {
    let (nix, bazel) = (try CachePolicy(flag: "c:refs=nix"), try CachePolicy(flag: "c:refs=bazel"))
    for key: Bytes in ["nix-cache-info", "team/nix-cache-info"] { #expect(nix.pins(key) && !bazel.pins(key)) }
    #expect(!nix.pins("old-nix-cache-info"))
    #expect(nix.companions(of: Bytes("t/\(own).narinfo")) == [Bytes("t/\(own).ls"), "t/nix-cache-info"])
    #expect(bazel.companions(of: Bytes("\(own).narinfo")) == [])
  }

  @Test("Random narinfo files give back their references, and damaged ones give only valid keys")
  func random() throws {
    var random = SeededGenerator(seed: 43)
    let (digits, noise) = (Array("0123456789abcdfghijklmnpqrsvwxyz"), Array("/.%:- \n?\0aU".utf8))
    let key = try #require(NixKey(Bytes("c/\(own).narinfo")))
    var (valid, refused) = (0, 0)
    for _ in 0..<3_000 {
      let hashes = (0..<Int.random(in: 0...4, using: &random)).map { _ in
        String((0..<32).map { _ in digits[Int.random(in: digits.indices, using: &random)] })
      }
      let lines = ["URL: nar/x.nar", "References: " + hashes.map { "\($0)-a-1" }.joined(separator: " "), "Sig: k:v"]
      var bytes = Array(lines.shuffled(using: &random).joined(separator: "\n").utf8)
      #expect(key.needs(of: try NarInfo(bytes)).all == ["c/nar/x.nar"] + hashes.map { Bytes("c/\($0).narinfo") })
      for _ in 0..<Int.random(in: 1...6, using: &random) {
        let byte = Bool.random(using: &random) ? noise.randomElement(using: &random) : nil
        bytes[Int.random(in: bytes.indices, using: &random)] = byte ?? .random(in: 0...255, using: &random)
      }
      do throws(NarInfo.Failure) {
        let found = key.needs(of: try NarInfo(bytes))
        valid += 1
        #expect(found.all.allSatisfy { !$0.isEmpty && !$0.array.split(separator: 0x2f).contains([0x2e, 0x2e]) })
      } catch {
        refused += 1
      }
    }
    #expect(valid > 500 && refused > 500)
  }
}
