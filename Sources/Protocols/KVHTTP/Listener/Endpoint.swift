/// The route pattern that labels a request's metrics, so that keys never become labels.
///
/// Most routes are labelled with their path. The constants are the patterns, and the routes that other code asks about.
package struct Endpoint: Hashable, Sendable {
    static let key = Endpoint("/v1/kv/{key}")
    static let increment = Endpoint("/v1/kv/{key}/increment")
    static let append = Endpoint("/v1/kv/{key}/append")
    static let scan = Endpoint("/v1/kv")
    static let collection = Endpoint("/v1/collections/{key}")
    static let collectionByQuery = Endpoint("/v1/collections")
    static let batch = Endpoint("/v1/batch")
    static let session = Endpoint("/v1/session")
    static let changes = Endpoint("/v1/changes")
    static let changePage = Endpoint("/v1/changes/page")
    static let query = Endpoint("/query")
    static let console = Endpoint("/console/{file}")
    package static let unknown = Endpoint("unknown")

    /// These paths need no login, because load balancers have no credentials.
    package static let openPaths: Set<String> = ["/livez", "/readyz", "/healthz"]

    let label: String

    package init(_ label: String) { self.label = label }
}
