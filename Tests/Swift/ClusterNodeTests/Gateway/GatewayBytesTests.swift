import Testing

/// Bytes in JSON requests. Releases of etcd 3.5 read them with different libraries. The gateway accepts what any of
/// them accepts, and stores only bytes that the client has sent.
@Suite("The JSON gateway: bytes")
struct GatewayBytesTests {
  let gateway = GatewayClient()

  /// The value stored under the key "k", in standard base64; the status of the refusal if there is none.
  private func stored(_ value: String) -> String {
    let (status, _) = gateway.post("/v3/kv/put", #"{"key":"aw==","value":\#(value)}"#)
    guard status == 200 else { return "\(status)" }
    let (_, body) = gateway.post("/v3/kv/range", #"{"key":"aw=="}"#)
    return body.split(separator: #""value":""#).dropFirst().first.map { String($0.prefix { $0 != "\"" }) } ?? ""
  }

  @Test(
    "Byte fields accept the forms of base64 that etcd accepts",
    arguments: [
      (#""MQ\u003d\u003d""#, "MQ=="), (#""\u002B\/8=""#, "+/8="), (#""\u004d\u0051==""#, "MQ=="),
      (#""YmFy\n""#, "YmFy"), (#""YmFy\r\nYmFy\r\n""#, "YmFyYmFy"), (#""MQ=\n=""#, "MQ=="),
      (#""-_8=""#, "+/8="), (#""-_8""#, "+/8="), (#""MQ""#, "MQ=="), (#""MR==""#, "MQ=="),
      ("[98, 97,114]", "YmFy"), ("[255]", "/w=="), ("[]", ""), (#""""#, ""), ("null", ""),
    ])
  func accepted(value: String, expected: String) { #expect(stored(value) == expected) }

  @Test(
    "Byte fields refuse everything else",
    arguments: [
      #""bar""#, #""hello world""#, #""12""#, #"" MQ==""#, #""MQ== ""#, #""MQ=""#, #""M""#, #""MQ==MQ==""#, #""=""#,
      #""+_8=""#, #""M\u00e9==""#, #""M\tQ==""#, #""!""#, "[256]", "[-1]", "[1.5]", "[null]", "[[1]]", "[98", "98",
      "true",
      "{}",
    ])
  func refused(value: String) { #expect(stored(value) == "400") }

  @Test(
    "Each byte field of each method, and no text",
    arguments: [
      ("kv/put", #"{"key":"bar"}"#), ("kv/put", #"{"\u006bey":"bar"}"#),
      ("kv/range", #"{"key":"aw==","range_end":"bar"}"#),
      ("kv/range", #"{"key":"aw==","rangeEnd":"bar"}"#), ("kv/deleterange", #"{"key":"bar"}"#),
      ("kv/txn", #"{"success":[{"request_put":{"key":"aw==","value":"bar"}}]}"#),
      ("kv/txn", #"{"compare":[{"key":"aw==","target":"VALUE","value":"bar"}]}"#), ("lock/lock", #"{"name":"bar"}"#),
      ("lock/unlock", #"{"key":"bar"}"#), ("election/campaign", #"{"name":"aw==","value":"bar"}"#),
      ("election/proclaim", #"{"leader":{"name":"bar"}}"#), ("election/leader", #"{"name":"bar"}"#),
      ("auth/role/grant", #"{"name":"bar","perm":{"key":"bar"}}"#),
      ("auth/role/revoke", #"{"role":"bar","key":"bar"}"#),
    ])
  func fields(path: String, body: String) {
    let (status, text) = gateway.post("/v3/\(path)", body)
    #expect(status == 400 && text.contains("base64"), "\(text)")
  }

  @Test("Text fields are not decoded")
  func texts() {
    #expect(gateway.post("/v3/auth/role/add", #"{"name":"bar"}"#).0 == 200)
    #expect(gateway.post("/v3/auth/role/get", #"{"role":"bar"}"#).0 == 200)
    #expect(gateway.post("/v3/kv/put", #"{"key":"aw==","unknown":{"key":"!!"}}"#).0 == 200)
  }
}
