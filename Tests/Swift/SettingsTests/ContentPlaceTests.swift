import LeaseholdSettings
import Testing

/// `--sidecar-content`: where the files of a cache can be read.
@Suite struct ContentPlaceTests {
  private func settings(_ contents: [String]) throws -> NodeSettings.Sidecar {
    let raw = try SettingsReader(SettingDefinition.node).read(
      arguments: ["--cache", "c"] + contents.flatMap { ["--sidecar-content", $0] }, environment: [:]
    ) { _ in throw SettingsError("no such file") }
    return try #require(try NodeSettings(raw).sidecar)
  }

  @Test("A place is a folder or an HTTP address")
  func places() throws {
    let places: [(String, NodeSettings.Sidecar.ContentPlace)] = [
      ("/srv/Build.Cache/ccache", .folder("/srv/Build.Cache/ccache")),
      ("/var/cache/a=b", .folder("/var/cache/a=b")),
      ("http://127.0.0.1:8080/cache/", .server(host: "127.0.0.1", port: 8080, path: "/cache/")),
      ("HTTP://cache.example/x", .server(host: "cache.example", port: 80, path: "/x")),
      ("http://[::1]:81", .server(host: "::1", port: 81, path: "")),
      ("http://[::1]/", .server(host: "::1", port: 80, path: "/")),
      ("https://h/a@b", .server(host: "h", port: 443, path: "/a@b", access: .init(isSecure: true))),
      ("http://me:a@b?@h/", .server(host: "h", port: 80, path: "/", access: .init(credentials: "me:a@b?"))),
      (
        "https://h:1?cacert=/a/ca.pem",
        .server(host: "h", port: 1, path: "", access: .init(isSecure: true, authoritiesFile: "/a/ca.pem"))
      ),
    ]
    for (text, place) in places { #expect(try settings(["c=\(text)"]).contents == ["c": place], "\(text)") }
  }

  @Test(
    "Other places are refused with the reason",
    arguments: [
      ("/folder", "is not of the form CACHE=FOLDER"), ("c=", "is not of the form CACHE=FOLDER"),
      ("c=http://h/?cacert=ca.pem", "write https://"), ("c=ftp://h/", "begins with http://"),
      ("c=http://", "must have the form http://HOST:PORT/PATH/"),
      ("c=https://h/?cacert=", "must have the form http://HOST:PORT/PATH/"),
      ("c=http://h:port/", "must have the form http://HOST:PORT/PATH/"),
      ("c=http://h/?a", "must have the form http://HOST:PORT/PATH/"),
    ])
  func refusals(text: String, reason: String) {
    let error = #expect(throws: SettingsError.self) { try settings([text]) }
    #expect(error?.description.contains(reason) == true)
  }

  @Test(
    "No refusal shows a password",
    arguments: [
      "https://me:secret@h/", "https://me:secret@h/?cacert=ca.pem", "c=ftp://me:secret@h/", "c=https://me:secret@h:x/",
      "c=https://me:a/secret@h/", "c=me:secret@h/", "c=https:/me:secret@h/", "c=http://me:secret@h/?cacert=ca.pem",
    ])
  func passwords(text: String) throws {
    let error = try #require(#expect(throws: SettingsError.self) { try settings([text]) })
    #expect(error.description.contains("…@h") && !error.description.contains("secret"))
  }

  @Test("A cache has one place")
  func twice() {
    let error = #expect(throws: SettingsError.self) { try settings(["c=/a", "c=/b"]) }
    #expect(error?.description == "--sidecar-content is given twice for c")
  }
}
