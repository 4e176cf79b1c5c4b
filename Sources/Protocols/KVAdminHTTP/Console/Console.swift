import KVAccess
import KVHTTP
import KVService

/// The routes from which the console's page reads, and its logins; see docs/use/console.md.
struct Console: Sendable {
    /// Nil if the service cannot describe its cluster.
    let cluster: (any OverviewService)?
    let keyspaces: EtcdKeyspaces
    let authenticator: Authenticator?
    /// Nil if the page is not served.
    let logins: ConsoleLogins?

    init(_ service: any KeyValueService, _ keyspaces: EtcdKeyspaces, _ authenticator: Authenticator?, servesPage: Bool)
    {
        (cluster, self.keyspaces, self.authenticator) = (service as? any OverviewService, keyspaces, authenticator)
        logins = servesPage ? ConsoleLogins(service.clusterService) : nil
    }

    var servesPage: Bool { logins != nil }

    var routes: [Route] {
        [
            Route(.get, "/v1/overview", overview),
            Route(.get, "/v1/traffic", traffic),
            Route(.get, "/v1/events", events),
            Route(.get, "/v1/browse", browse),
            Route(.get, "/v1/browse/keyspaces", browseKeyspaces),
            Route(.get, "/v1/browse/value", browseValue),
            Route(.post, "/v1/login", logIn),
            Route(.delete, "/v1/login", logOut),
        ]
    }
}
