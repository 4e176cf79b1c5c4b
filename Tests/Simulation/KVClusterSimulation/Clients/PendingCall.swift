import KVRequests

/// The callbacks that record a request's outcome in a client's history; an unknown outcome is not recorded.
struct PendingCall {
    /// Decodes a reply, and returns a closure that records it in the history, or nil if the request failed.
    ///
    /// Call the closure when the reply reaches the client.
    let read: (borrowing Reply) -> (() -> Void)?
    /// Records that the request certainly had no effect.
    var fail: () -> Void = {}

    init(read: @escaping (borrowing Reply) -> (() -> Void)?) { self.read = read }
}
