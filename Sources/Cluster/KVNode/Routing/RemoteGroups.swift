import KVBase

/// The state that a node needs to work with groups on other nodes.
struct RemoteGroups {
    var calls: OpenCalls
    /// Answers the administrative requests that other nodes forward.
    var relayHandler: AdminRelay.Handler?
    var longMessages = LongMessages()
    var leaders = LeaderTable()
    /// The claims that this node last sent to all peers.
    var announced = LeaderClaims()
    /// Whether placement is on, so that groups and shards may move at any time.
    var isPlaced = false
    var holders = GroupHolders()
    /// The `Origin.arrival` of the next request.
    var nextArrival: UInt64 = 0
    /// How many atomic requests over several slots each group has served while this process led it.
    var multiSlotRequests: [GroupID: UInt64] = [:]

    var isScattered: Bool { holders.isScattered }

    /// Reserves arrival numbers for a batch, and returns the first.
    mutating func takeArrivals(_ count: Int) -> UInt64 {
        defer { nextArrival += UInt64(count) }
        return nextArrival
    }
}
