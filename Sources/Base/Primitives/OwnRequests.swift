/// The requests with which the janitor and the import look at a store. They are not a use of the cache.
package enum OwnRequests {
  package static let userAgent = "leasehold-janitor"
}
