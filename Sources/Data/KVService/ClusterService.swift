package import KVBase
package import KVRequests

/// Lets a server's components share state across the cluster, and call their counterparts on other nodes.
///
/// Thread-safe. Completions and handlers run on the node's home scheduler, so they must not block.
package protocol ClusterService: AnyObject, Sendable {
    typealias Completion = @Sendable (Result<[UInt8], ServiceError>) -> Void
    /// Handles a request from a node; it must call the completion once, from any thread.
    typealias Handler = @Sendable ([UInt8], NodeID, @escaping Completion) -> Void

    /// Calls `observer` with a record's bytes now, and after every change; a record that was never set is empty.
    func observe(record name: String, _ observer: @escaping @Sendable ([UInt8]) -> Void)

    /// Changes a record of group 0, which may hold up to 64 KiB.
    ///
    /// `edit` runs again if a concurrent change commits first, or if a reply is lost. After a success, this node's
    /// observers have seen the change, unless the node has lost contact with group 0.
    func change(
        record name: String,
        _ edit: @escaping @Sendable ([UInt8]) throws -> [UInt8],
        completion: @escaping @Sendable (ServiceError?) -> Void
    )

    /// Registers the handler for the requests that other nodes send to `service`.
    func serve(_ service: String, with handler: @escaping Handler)

    /// Sends a request, without retries, to a service on another node or on this node.
    ///
    /// The call times out only if the node stops responding, so the handler must bound its own work.
    func call(_ service: String, on node: NodeID, _ question: [UInt8], completion: @escaping Completion)

    /// Sends a request to a service of every member, including this node.
    ///
    /// A node of the main site sends it to the standby too, but does not wait for those answers and omits them.
    func callAll(
        _ service: String,
        _ question: [UInt8],
        completion: @escaping @Sendable ([NodeID: Result<[UInt8], ServiceError>]) -> Void
    )
}

extension ClusterService {
    package func change(record name: String, _ edit: @escaping @Sendable ([UInt8]) throws -> [UInt8]) async throws {
        let failure = await withCheckedContinuation { next in change(record: name, edit) { next.resume(returning: $0) }
        }
        if let failure { throw failure }
    }

    package func call(_ service: String, on node: NodeID, _ question: [UInt8]) async throws(ServiceError) -> [UInt8] {
        try await withCheckedContinuation { next in call(service, on: node, question) { next.resume(returning: $0) } }
            .get()
    }
}
