import Testing

/// `#expect` for mutating conditions, which the macro does not accept.
func check(_ condition: Bool, _ comment: Comment? = nil, at place: SourceLocation = #_sourceLocation) {
  #expect(condition, comment, sourceLocation: place)
}
