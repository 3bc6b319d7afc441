/// Replaces `hypotf`, because the program is linked with `--wrap=hypotf`. Leasehold never calls it, but Swift's module
/// Glibc refers to it, and that alone would make the program need glibc 2.35.
@_cdecl("__wrap_hypotf")
public func hypotenuse(_ x: Float, _ y: Float) -> Float {
  if x.isInfinite || y.isInfinite { return .infinity }
  let sumOfSquares = Double(x) * Double(x) + Double(y) * Double(y)
  return Float(sumOfSquares.squareRoot())
}
