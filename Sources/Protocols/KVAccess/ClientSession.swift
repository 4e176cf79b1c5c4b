package import KVAdminModel
package import KVBase
package import KVRequests
package import KVService
import Synchronization

/// The service as one client may use it: the one place where permissions are checked, whatever the edge and the command.
///
/// An edge makes one for each connection (or request), tells it who the client proved to be, and serves the client through it
/// alone. Transactions, sessions and requests that take effect once are looked into; a listing shows only keys that may be read.
/// Requests are checked where they arrive, before they are sent on to another node. Where nobody is asked who they are, or
/// the client may do everything with every key, a batch is passed on unread.
///
/// Any thread. A change of users is seen by the next call.
package final class ClientSession: KeyValueService {
    private struct State {
        var principal: Principal?
        var generation: UInt64 = 0
        var firstKey: KeyStart?
    }

    let service: any KeyValueService
    let control: AccessControl?
    private let isForOneRequest: Bool
    private let state = Mutex(State())

    /// A session of a client who has not proved anything yet; without `control` nobody is asked.
    ///
    /// A session for one request remembers its first key for the slow log.
    package init(_ service: any KeyValueService, _ control: AccessControl?, isForOneRequest: Bool = false) {
        self.isForOneRequest = isForOneRequest
        self.service = service
        self.control = control
    }

    /// The client has proved to be this.
    package func begin(as principal: Principal?) {
        state.withLock { $0 = State(principal: principal, generation: 0) }
    }

    /// What the client is, as far as the service goes.
    enum Standing {
        case free
        case locked
        case limited(Principal)
    }

    var standing: Standing {
        guard let control, control.isRequired else { return .free }
        guard let principal = currentPrincipal(control) else { return .locked }
        return principal.isAdministrator ? .free : .limited(principal)
    }

    private func currentPrincipal(_ control: AccessControl) -> Principal? {
        let generation = control.generation
        return state.withLock { state in
            guard let known = state.principal else { return nil }
            guard state.generation != generation else { return known }
            state.principal = control.renewed(known)
            state.generation = generation
            return state.principal
        }
    }

    /// Whether the client may know how many keys there are: who may read them all.
    package var mayCount: Bool {
        switch standing {
        case .free: true
        case .locked: false
        case .limited(let principal): principal.readablePrefixes == [[]]
        }
    }

    /// Whether the client may hear of a key or a channel.
    package func mayRead(_ key: UnsafeRawBufferPointer) -> Bool {
        switch standing {
        case .free: true
        case .locked: false
        case .limited(let principal): principal.mayDo(.read, with: key)
        }
    }

    /// Whether the client may change a key: for a command that is several requests, and is to be refused as one.
    package func mayWrite(_ key: UnsafeRawBufferPointer) -> Bool {
        switch standing {
        case .free: true
        case .locked: false
        case .limited(let principal): principal.mayDo(.write, with: key)
        }
    }

    /// Whether the client may read or write a key: a script holds up its group, so it needs a reason to run there.
    package func mayUse(_ key: UnsafeRawBufferPointer) -> Bool {
        guard case .limited(let principal) = standing, principal.mayDo(.read, with: key) else { return mayWrite(key) }
        return true
    }

    /// Whether there are keys that the client may write: a session takes room on every node.
    private var mayWriteSomething: Bool {
        switch standing {
        case .free: true
        case .locked: false
        case .limited(let principal): principal.grants.contains { $0.permissions.contains(.write) }
        }
    }

    /// Whether the client must prove who it is before it is served.
    package var isLocked: Bool {
        guard let control, control.isRequired else { return false }
        return currentPrincipal(control) == nil
    }

    /// Whether the client may administer.
    package var isAdministrator: Bool {
        guard let control, control.isRequired else { return true }
        return currentPrincipal(control)?.isAdministrator == true
    }

    /// The user that the client has proved to be; nil if nobody is asked, or the proof is no longer valid.
    package var principal: Principal? { control.flatMap(currentPrincipal) }

    /// Who the client is, for logs; `default` where nobody asked.
    package var name: String {
        guard let control else { return "default" }
        return currentPrincipal(control)?.name ?? "default"
    }

    static let lockedError = ServiceError(.unauthenticated, "authentication required")
    package static let deniedError = ServiceError(
        .permissionDenied,
        "this user lacks permission for a key in the request"
    )

    static func administratorsOnly(_ what: String) -> ServiceError {
        ServiceError(.permissionDenied, "only administrators may \(what)")
    }

    // MARK: KeyValueService

    package func submit(_ batch: borrowing RequestBatch, to sink: any ReplySink) {
        if isForOneRequest, let item = batch.items.first { remember(KeyStart(of: item, in: batch)) }
        switch standing {
        case .free: service.submit(batch, to: sink)
        case .locked: for item in batch.items { sink.complete(item.tag, .failed(Self.lockedError)) }
        case .limited(let principal): submit(batch, to: sink, as: principal)
        }
    }

    /// Whether the client may do all that a batch asks for.
    package func mayDo(_ batch: borrowing RequestBatch) -> Bool {
        switch standing {
        case .free: true
        case .locked: false
        case .limited(let principal): Self.allowed(batch, to: principal).allSatisfy { $0 }
        }
    }

    /// Whether the client may have one request done.
    package func mayDo(_ request: Request) -> Bool {
        switch standing {
        case .free: true
        case .locked: false
        case .limited(let principal): request.isAllowed(to: principal)
        }
    }

    /// For each request of a batch whether it is allowed.
    private static func allowed(_ batch: borrowing RequestBatch, to principal: Principal) -> [Bool] {
        let items = batch.items
        return batch.bytes.withUnsafeBytes { bytes in
            items.map { item in
                let start = Int(item.offset)
                let view = UnsafeRawBufferPointer(rebasing: bytes[start..<(start + Int(item.length))])
                guard let request = try? Request(view, from: .logged), !request.operation.isInternal else {
                    return false
                }
                return request.isAllowed(to: principal)
            }
        }
    }

    /// Whether a batch removes all keys or may name one of the cluster's own; it decodes no request.
    private static func mayNeedAdministrator(_ batch: borrowing RequestBatch) -> Bool {
        if batch.items.contains(where: { $0.operation == .clear || $0.operation == .clearDatabases }) { return true }
        let prefix = Database.system.prefix
        return batch.bytes.withUnsafeBytes { bytes in
            bytes.indices.contains { bytes[$0] == 0xff && bytes[$0...].starts(with: prefix) }
        }
    }

    private func submit(_ batch: borrowing RequestBatch, to sink: any ReplySink, as principal: Principal) {
        let items = batch.items
        if principal.isUnrestricted, !Self.mayNeedAdministrator(batch) {
            return service.submit(batch, to: sink)
        }
        let allowed = Self.allowed(batch, to: principal)
        if allowed.allSatisfy({ $0 }) { return service.submit(batch, to: sink) }
        var rest = RequestBatch()
        var denied: [UInt64] = []
        batch.bytes.withUnsafeBytes { bytes in
            var start = 0
            while start < items.count {
                // What joins takes effect together or not at all.
                var end = start + 1
                while end < items.count, items[end].joinsPrevious { end += 1 }
                let isAllowed = allowed[start..<end].allSatisfy { $0 }
                for index in start..<end {
                    let item = items[index]
                    guard isAllowed else {
                        denied.append(item.tag)
                        continue
                    }
                    let view = UnsafeRawBufferPointer(
                        rebasing: bytes[Int(item.offset)..<(Int(item.offset) + Int(item.length))]
                    )
                    rest.append(view, like: item, tag: item.tag, joinsPrevious: item.joinsPrevious)
                }
                start = end
            }
        }
        for tag in denied { sink.complete(tag, .failed(Self.deniedError)) }
        if !rest.items.isEmpty { service.submit(rest, to: sink) }
    }

    package func scan(
        _ request: ScanRequest,
        completion: @escaping @Sendable (Result<ScanPage, ServiceError>) -> Void
    ) {
        if isForOneRequest { remember(KeyStart(request.prefix.isEmpty ? request.start : request.prefix)) }
        switch standing {
        case .free: service.scan(request, completion: completion)
        case .locked: completion(.failure(Self.lockedError))
        case .limited(let principal): service.scan(request, within: principal.readableRanges, completion: completion)
        }
    }

    package func census(
        _ consistency: Consistency,
        of database: Database?,
        in slots: SlotSet?,
        completion: @escaping @Sendable (Result<KeyCensus, ServiceError>) -> Void
    ) {
        guard mayCount else {
            let denied = ServiceError(.permissionDenied, "counting keys requires permission to read all keys")
            return completion(.failure(isLocked ? Self.lockedError : denied))
        }
        service.census(consistency, of: database, in: slots, completion: completion)
    }

    package func keepScanPosition(_ key: [UInt8], after previous: UInt64) -> UInt64 {
        service.keepScanPosition(key, after: previous)
    }

    package func scanPosition(
        _ cursor: UInt64,
        completion: @escaping @Sendable (Result<[UInt8], ServiceError>) -> Void
    ) {
        // A place, not a key: what is read from there on is narrowed as every listing is.
        if isLocked {
            completion(.failure(Self.lockedError))
        } else {
            service.scanPosition(cursor, completion: completion)
        }
    }

    package func submit(_ request: ShardRequest, completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void) {
        if isLocked { return completion(.failure(Self.lockedError)) }
        if request.clears, !isAdministrator {
            return completion(.failure(Self.administratorsOnly("remove all keys")))
        }
        if case .openSession = request, !mayWriteSomething {
            return completion(.failure(ServiceError(.permissionDenied, "this user has no permission to write")))
        }
        service.submit(request.owned(by: name), completion: completion)
    }

    /// Opens a session only in the shard of a key, so that it does not depend on other groups.
    package func openSession(
        _ number: UInt64,
        lifeMilliseconds: UInt64,
        for key: UnsafeRawBufferPointer,
        completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void
    ) {
        guard mayWrite(key) else { return completion(.failure(isLocked ? Self.lockedError : Self.deniedError)) }
        var batch = RequestBatch()
        let session = Ownership.session(number, of: name)
        batch.openSession(session, lifeMilliseconds: lifeMilliseconds, Slot(key: key), tag: 0)
        service.submit(batch, to: ShardReplies(count: 1, completion))
    }

    package func status(completion: @escaping @Sendable (NodeStatus) -> Void) { service.status(completion: completion) }

    package func slowRequests(completion: @escaping @Sendable ([SlowRequestRecord]) -> Void) {
        // They name keys.
        if isAdministrator { service.slowRequests(completion: completion) } else { completion([]) }
    }

    package func noteSlow(_ request: ServedRequest) { service.noteSlow(request) }

    /// Reports a slow request of this client; a session for one request knows the key by itself.
    package func noteSlow(
        _ transport: ServedRequest.Transport,
        _ command: String,
        key: KeyStart? = nil,
        nanoseconds: UInt64
    ) {
        let key = key ?? state.withLock { $0.firstKey } ?? KeyStart()
        noteSlow(ServedRequest(transport, command, key: key, user: name, nanoseconds: nanoseconds))
    }

    private func remember(_ key: KeyStart) { state.withLock { if $0.firstKey == nil { $0.firstKey = key } } }

    package func digest(completion: @escaping @Sendable (Result<[TabletDigest], ServiceError>) -> Void) {
        guard isAdministrator else { return completion(.failure(Self.administratorsOnly("read digests"))) }
        service.digest(completion: completion)
    }

    package var requestLimits: RequestLimits { service.requestLimits }
    package var featureLevel: UInt8 { service.featureLevel }
    package var shardLayout: ShardLayout { service.shardLayout }
}
