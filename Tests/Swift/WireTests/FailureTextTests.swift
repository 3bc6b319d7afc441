import Foundation
import NIOCore
import Testing
import Wire

/// The messages for failed connections.
@Suite struct FailureTextTests {
  @Test("Errors name no functions or types")
  func failures() {
    let errors: [(any Error, String)] = [
      (IOError(errnoCode: ECONNREFUSED, reason: "connect(descriptor:addr:size:)"), "Connection refused"),
      (SocketAddressError.failedToParseIPString("1.2.3"), "1.2.3 is not an address"),
      (ChannelError.connectTimeout(.seconds(3)), "no answer within 3000 ms"),
      (ChannelError.eof, "the connection has been closed"),
      (WireError.stopped, "the server has been stopped"),
    ]
    for (error, text) in errors { #expect(FailureText.of(error) == text) }
  }

  @Test("Errors name the socket")
  func sockets() {
    #expect(FailureText.ofSocket("/s", code: ENOENT) == "cannot connect to /s: there is no such socket")
    #expect(FailureText.ofSocket("/s", code: ECONNREFUSED) == "cannot connect to /s: no program listens there")
    #expect(FailureText.ofSocket("/s", code: ENAMETOOLONG).hasSuffix("has at most 107 bytes"))
  }
}
