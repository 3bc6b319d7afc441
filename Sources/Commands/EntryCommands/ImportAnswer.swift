/// The answer to `POST …/entries`.
package struct ImportAnswer: Decodable {
  package var registered = 0
  package var known = 0
  package var evicting = 0

  package init() {}
}
