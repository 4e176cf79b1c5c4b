package import KVRequests
package import KVService

// A blocking request's permissions are checked when it arrives, and again whenever the user table changes.

extension ClientSession {
    package func block(
        _ request: BlockingRequest,
        completion: @escaping @Sendable (Result<OwnedReply?, ServiceError>) -> Void
    ) {
        if let refusal = refusal(of: request) { return completion(.failure(refusal)) }
        sampler?.offer(request, from: label)
        supervise { ended in
            service.block(request) { result in
                ended()
                completion(result)
            }
        } check: { [self] _ in
            if let refusal = refusal(of: request) { service.dismiss(request.claim, because: refusal) }
        }
    }

    package func withdraw(_ client: UInt64) { service.withdraw(client) }
    package func dismiss(_ claim: ClaimStamp, because error: ServiceError) { service.dismiss(claim, because: error) }
    package func putBack(_ elements: UndeliveredElements) { service.putBack(elements) }
    package var isCutOff: Bool { service.isCutOff }

    /// The prefixes of the keys and channels that the client may read.
    package var readablePrefixes: [[UInt8]] {
        switch standing {
        case .free: [[]]
        case .locked: []
        case .limited(let principal): principal.readablePrefixes
        }
    }

    /// Starts a blocking request, and calls `check` whenever the user table changes.
    ///
    /// The checks stop when the request calls `ended`.
    func supervise<Wait: Sendable>(
        _ start: (_ ended: @escaping @Sendable () -> Void) -> Wait,
        check: @escaping @Sendable (Wait) -> Void
    ) -> Wait {
        guard let observers = control?.observers else { return start({}) }
        let id = observers.add {}
        let wait = start { observers.remove(id) }
        observers.replace(id) { check(wait) }
        // Check once now, because the user table may have changed since the request was admitted.
        check(wait)
        return wait
    }

    private func refusal(of request: BlockingRequest) -> ServiceError? {
        if case .free = standing { return nil }
        // It is enough to check permissions for each source's `take` request, because the source's probe request
        // reveals no additional data.
        let isAllowed = request.sources.allSatisfy { source in
            source.take.withUnsafeBytes { (try? Request($0, from: .logged)).map(mayDo) ?? false }
        }
        return isAllowed ? nil : isLocked ? Self.lockedError : Self.deniedError
    }
}
