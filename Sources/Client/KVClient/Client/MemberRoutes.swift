/// The members that other nodes have announced, and the route to each.
///
/// An announced address may be unreachable from outside the cluster's network. A configured endpoint then relays the
/// requests.
struct MemberRoutes {
    /// The endpoint to connect to, and the text to put before a request's path.
    struct Route {
        let endpoint: Endpoint
        var prefix = ""
    }

    private var endpoints: [String: Endpoint] = [:]
    private var routes: [String: Route] = [:]

    /// The announced addresses, in a stable order.
    var announced: [Endpoint] { endpoints.sorted { $0.key < $1.key }.map(\.value) }

    /// Records a member's address, and forgets any other member that had the same address.
    mutating func note(_ member: String, at endpoint: Endpoint) {
        guard endpoints[member] != endpoint else { return }
        if let earlier = self.member(at: endpoint) { (endpoints[earlier], routes[earlier]) = (nil, nil) }
        (endpoints[member], routes[member]) = (endpoint, nil)
    }

    func member(at endpoint: Endpoint) -> String? { endpoints.first { $0.value == endpoint }?.key }

    /// The route that worked last.
    subscript(member: String) -> Route? {
        get { routes[member] }
        set { routes[member] = newValue }
    }
}
