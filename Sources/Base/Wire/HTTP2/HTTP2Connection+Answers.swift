import CNghttp2

// What streams ask of their connection while they answer.
extension HTTP2Connection {
  /// Sends the response headers. Without a body they end the stream.
  func submitResponse(
    _ stream: HTTP2Stream, _ fields: UnsafePointer<nghttp2_nv>, _ count: Int, hasBody: Bool
  ) {
    guard let session else { return }
    // Fails only if the stream is closing already, which `streamClosed` reports.
    if hasBody {
      var provider = HTTP2Callbacks.dataProvider(stream)
      _ = nghttp2_submit_response(session, stream.id, fields, count, &provider)
    } else {
      _ = nghttp2_submit_response(session, stream.id, fields, count, nil)
    }
    setNeedsFlush()
  }

  /// Resets a stream whose peer does not read or breaks the rules.
  func reset(_ stream: HTTP2Stream, _ code: nghttp2_error_code = NGHTTP2_ENHANCE_YOUR_CALM) {
    guard let session else { return }
    _ = nghttp2_submit_rst_stream(session, 0, stream.id, code.rawValue)
    setNeedsFlush()
  }

  func submitContinue(_ stream: HTTP2Stream) {
    guard let session else { return }
    let headers = StaticHeaders.continueResponse
    _ = nghttp2_submit_headers(session, 0, stream.id, nil, headers.fields, headers.count, nil)
    setNeedsFlush()
  }

  func resumeOutput(of stream: HTTP2Stream) {
    guard let session else { return }
    // Fails only for a stream that is closing; its output is not needed.
    _ = nghttp2_session_resume_data(session, stream.id)
  }
}
