package import KVAdminModel
package import KVRequests

/// The change stream's interface for protocol servers (docs/design/changes.md).
///
/// A stream is a loop over `changes`, in which each query starts at the previous page's position. The service keeps no
/// state between queries. Thread-safe; each `completion` is called once, on any thread.
package protocol ChangeService: AnyObject, Sendable {
    typealias ChangeCompletion = @Sendable (Result<ChangePage, ChangeFailure>) -> Void
    typealias ChangeStatusCompletion = @Sendable (Result<ChangeStatus, ServiceError>) -> Void

    /// Answers as soon as there are matching changes, or with an empty page when the query's wait is over.
    ///
    /// Besides the usual errors, it fails with `changesOff`, `compacted` and `badPosition`.
    @discardableResult
    func changes(_ query: ChangeQuery, completion: @escaping ChangeCompletion) -> ChangeWait

    /// Whether the change stream is enabled, as far as this node knows.
    ///
    /// This property is cheap, because it only reads a flag.
    var keepsChanges: Bool { get }

    /// Whether the node has been partitioned from its cluster for longer than a failover takes.
    ///
    /// If so, there is no point in waiting for changes on this node.
    var isCutOff: Bool { get }

    /// Reads the retention setting and the range of history that is available.
    ///
    /// This works even while the change stream is disabled.
    func changeStatus(completion: @escaping ChangeStatusCompletion)

    /// Sets how much change history the cluster keeps; passing nil disables the change stream.
    ///
    /// Only administrators may do this. By the time the call succeeds, every shard uses the new setting.
    func keepChanges(_ retention: ChangeRetention?, completion: @escaping ChangeStatusCompletion)
}

/// Lets a caller end the wait of its query early, for example because its client has gone.
package struct ChangeWait: Sendable {
    /// Makes the query finish as if its wait were over; it may be called at any time, on any thread, and repeatedly.
    package let end: @Sendable () -> Void

    package init(end: @escaping @Sendable () -> Void = {}) { self.end = end }
}

// Defaults for a service without a change stream.
extension ChangeService {
    @discardableResult
    package func changes(_ query: ChangeQuery, completion: @escaping ChangeCompletion) -> ChangeWait {
        completion(.failure(ChangeFailure(.changesOff)))
        return ChangeWait()
    }

    package var keepsChanges: Bool { false }
    package var isCutOff: Bool { false }

    package func changeStatus(completion: @escaping ChangeStatusCompletion) { completion(.success(ChangeStatus())) }

    package func keepChanges(_ retention: ChangeRetention?, completion: @escaping ChangeStatusCompletion) {
        completion(.failure(ServiceError(.badRequest, "this service has no change stream; ask a kvnode")))
    }
}

extension ChangeService {
    /// Returns the change-stream position from which to watch after listing keys.
    ///
    /// Call it once, before reading the first page. Every page then reflects all changes up to this position. Pages may
    /// also reflect later changes, which the stream delivers again.
    ///
    /// The result is nil if the stream is off. It is also nil for a stale listing, whose replica may be behind the
    /// position.
    package func listingPosition(
        _ consistency: Consistency,
        completion: @escaping @Sendable (Result<ChangePosition?, ServiceError>) -> Void
    ) {
        guard keepsChanges, consistency != .stale else { return completion(.success(nil)) }
        changes(ChangeQuery(.all, from: .now)) { result in
            switch result {
            case .success(let page): completion(.success(page.position))
            case .failure(let failure):
                // Return no position instead of a permission error, so that a user without read access gets an empty
                // listing.
                let hasNone = failure.error.code == .changesOff || failure.error.code == .permissionDenied
                completion(hasNone ? .success(nil) : .failure(failure.error))
            }
        }
    }

    /// Returns the change-stream position from which to watch after listing keys; call it before reading the first
    /// page.
    package func listingPosition(_ consistency: Consistency) async throws(ServiceError) -> ChangePosition? {
        try await withCheckedContinuation { continuation in
            listingPosition(consistency) { continuation.resume(returning: $0) }
        }.get()
    }

    package func changeStatus() async throws(ServiceError) -> ChangeStatus {
        try await withCheckedContinuation { continuation in
            changeStatus { continuation.resume(returning: $0) }
        }.get()
    }

    package func keepChanges(_ retention: ChangeRetention?) async throws(ServiceError) -> ChangeStatus {
        try await withCheckedContinuation { continuation in
            keepChanges(retention) { continuation.resume(returning: $0) }
        }.get()
    }
}
