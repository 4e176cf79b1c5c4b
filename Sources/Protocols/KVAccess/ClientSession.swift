package import KVAdminModel
package import KVBase
package import KVRequests
package import KVService
import Synchronization

/// Wraps the service for one client, and checks permissions for all protocols and commands.
///
/// A protocol server creates a session for each connection or request, and serves the client only through it. The
/// checks also cover the requests inside transactions and retry-safe writes. Scans return only readable keys.
///
/// The receiving node checks a request before forwarding it. If login is off or the client has all permissions, batches
/// pass without being decoded.
///
/// Thread-safe. A change of users applies from the next call.
package final class ClientSession: KeyValueService {
    private struct State {
        var principal: Principal?
        /// Whether the client's login has been revoked; such a client does not fall back to anonymous rights.
        var isRevoked = false
        /// The generation of the user table from which `principal` and `standing` were derived.
        var generation: UInt64 = 0
        var password = LoginPassword.versioned
        var standing = Standing.locked
        /// Whether this login was ever limited by grants instead of ACL selectors.
        ///
        /// If so, commands that are still in flight may never have been checked against a selector.
        var hadGrants = false
        /// `standing`, with the widened principal unless `hadGrants` is set.
        var widenedStanding = Standing.locked
        var firstKey: KeyStart?
    }

    let service: any KeyValueService
    let control: AccessControl?
    private let isForOneRequest: Bool
    /// Whether the caller checks each Redis command against the user's selectors before it submits requests.
    let checksCommands: Bool
    private let state = Mutex(State())
    private let connection: (any ClientConnection)?
    let sampler: TrafficSampler?

    /// Creates an unauthenticated session.
    ///
    /// If the `control` argument is nil, no login is required. If `isForOneRequest` is true, the session remembers the
    /// request's first key for the slow log. Requests are sampled only if they have a `connection`.
    package init(
        _ service: any KeyValueService,
        _ control: AccessControl?,
        isForOneRequest: Bool = false,
        checksCommands: Bool = false,
        connection: (any ClientConnection)? = nil
    ) {
        self.connection = connection
        sampler = connection == nil ? nil : service.trafficSampler
        self.checksCommands = checksCommands
        self.isForOneRequest = isForOneRequest
        self.service = service
        self.control = control
    }

    /// Sets the user that the client has authenticated as.
    package func begin(as principal: Principal?) {
        state.withLock { $0 = State(principal: principal, generation: 0) }
    }

    /// Sets the user of a cookie or an etcd token; the login also ends if the user loses `password`.
    package func begin(as principal: Principal, with password: LoginPassword) {
        state.withLock { $0 = State(principal: principal, generation: 0, password: password) }
    }

    package enum Standing: Sendable {
        case free
        case locked
        case limited(Principal)
    }

    package var standing: Standing {
        guard let control, control.isChecking else { return .free }
        let generation = control.generation
        return state.withLock { state in
            if state.generation != generation { Self.renew(&state, control, generation) }
            return state.standing
        }
    }

    private func currentPrincipal(_ control: AccessControl) -> Principal? {
        let generation = control.generation
        return state.withLock { state in
            if state.generation != generation { Self.renew(&state, control, generation) }
            return state.principal
        }
    }

    @inline(never)
    private static func renew(_ state: inout State, _ control: AccessControl, _ generation: UInt64) {
        state.generation = generation
        if case .limited(let before) = state.standing, before.permit == nil { state.hadGrants = true }
        if let known = state.principal {
            let hasPassword =
                state.password == .versioned || control.loginPasswords(of: known.name).contains(state.password)
            state.principal = hasPassword ? control.renewed(known) : nil
            state.isRevoked = state.principal == nil && control.isChecking && known.name != AccessUser.defaultName
        }
        if state.isRevoked {
            state.standing = .locked
        } else if state.principal?.permit == nil, control.isOpen {
            // Grants apply only if logins are required, but selectors apply to every client that has logged in.
            state.standing = .free
        } else if let principal = state.principal ?? control.anonymous {
            state.standing = principal.isAdministrator ? .free : .limited(principal)
        } else {
            state.standing = .locked
        }
        state.widenedStanding = state.standing
        if case .limited(let principal) = state.standing, !state.hadGrants {
            state.widenedStanding = .limited(principal.widened)
        }
    }

    /// The selectors that restrict the client; nil if there are none.
    package var permit: Permit? {
        if case .limited(let principal) = standing { principal.permit } else { nil }
    }

    /// Whether the client may run an administrative Redis command that has reached its handler.
    ///
    /// This is true for a user with ACL selectors, because the command reaches its handler only if a selector allows
    /// it.
    package var mayAdminister: Bool { isAdministrator || (checksCommands && permit != nil) }

    /// Counting keys requires permission to read all of them, or to run DBSIZE.
    package var mayCount: Bool {
        switch standing {
        case .free: true
        case .locked: false
        case .limited(let principal):
            principal.permit.map { $0.readsAll || $0.allows("dbsize") } ?? (principal.readablePrefixes == [[]])
        }
    }

    /// Whether the client may receive a message on a channel.
    ///
    /// A user with ACL selectors needs access to `channel`. A user with grants needs read permission for `subject`.
    package func mayReceive(on channel: UnsafeRawBufferPointer, about subject: UnsafeRawBufferPointer) -> Bool {
        switch standing {
        case .free: true
        case .locked: false
        case .limited(let principal):
            principal.permit?.allows(channel: channel) ?? principal.mayDo(.read, with: subject)
        }
    }

    /// Whether the client may read a key or a channel.
    package func mayRead(_ key: UnsafeRawBufferPointer) -> Bool {
        switch standing {
        case .free: true
        case .locked: false
        case .limited(let principal): principal.mayDo(.read, with: key)
        }
    }

    /// Checks a key in advance, so that a command made of several requests can be refused as a whole.
    package func mayWrite(_ key: UnsafeRawBufferPointer) -> Bool {
        switch standing {
        case .free: true
        case .locked: false
        case .limited(let principal): principal.mayDo(.write, with: key)
        }
    }

    /// Whether the client may read or write a key.
    ///
    /// A script's keys must pass this check, because a running script blocks their Raft group.
    package func mayUse(_ key: UnsafeRawBufferPointer) -> Bool {
        guard case .limited(let principal) = standing, principal.mayDo(.read, with: key) else { return mayWrite(key) }
        return true
    }

    /// Whether the client may write at least one key.
    ///
    /// Opening a session requires this, because a session uses space on every node.
    private var mayWriteSomething: Bool {
        switch standing {
        case .free: true
        case .locked: false
        case .limited(let principal):
            principal.permit?.mayWriteSomething ?? principal.grants.contains { $0.permissions.contains(.write) }
        }
    }

    /// Whether the client must log in before it is served.
    package var isLocked: Bool { if case .locked = standing { true } else { false } }

    package var isAdministrator: Bool { if case .free = standing { true } else { false } }

    /// The authenticated user; nil if there is none or the credentials are no longer valid.
    package var principal: Principal? { control.flatMap(currentPrincipal) }

    /// The user's name for logs; `default` if login is off.
    package var name: String {
        guard let control else { return "default" }
        return currentPrincipal(control)?.name ?? "default"
    }

    /// The name under which the client appears in usage samples.
    func label() -> ClientLabel {
        var label = connection?.label ?? ClientLabel(.resp, address: "?")
        label.user = name
        return label
    }

    static let lockedError = ServiceError(.unauthenticated, "authentication required")
    package static let deniedError = ServiceError.keyDenied

    static func administratorsOnly(_ what: String) -> ServiceError {
        ServiceError(.permissionDenied, "only administrators may \(what)")
    }

    // MARK: KeyValueService

    package func submit(_ batch: borrowing RequestBatch, to sink: any ReplySink) {
        submit(batch, to: sink) { service.submit($0, to: sink) }
    }

    /// Fails the requests that are not permitted, and gives the others to `send`, which must submit them.
    @inline(__always)
    package func submit(
        _ batch: borrowing RequestBatch,
        to sink: any ReplySink,
        by send: (borrowing RequestBatch) -> Void
    ) {
        if isForOneRequest, let item = batch.items.first { remember(KeyStart(of: item, in: batch)) }
        switch standingOfRequests {
        case .free: pass(batch, by: send)
        case .locked: for item in batch.items { sink.complete(item.tag, .failed(Self.lockedError)) }
        case .limited(let principal): submit(batch, to: sink, as: principal, by: send)
        }
    }

    /// Submits requests that are permitted.
    @inline(__always)
    private func pass(_ batch: borrowing RequestBatch, by send: (borrowing RequestBatch) -> Void) {
        sampler?.offer(batch, from: label)
        send(batch)
    }

    /// Whether every request in the batch is permitted.
    package func mayDo(_ batch: borrowing RequestBatch) -> Bool {
        switch standingOfRequests {
        case .free: true
        case .locked: false
        case .limited(let principal): refusals(of: batch, to: principal).isEmpty
        }
    }

    package func mayDo(_ request: Request) -> Bool {
        switch standingOfRequests {
        case .free: true
        case .locked: false
        case .limited(let principal): refusal(of: request, to: principal) == nil
        }
    }

    @inline(__always)
    private func refusal(of request: Request, to principal: Principal) -> ServiceError? {
        if !checksCommands, let permit = principal.permit { return request.refusal(to: principal, by: permit) }
        return request.isAllowed(to: principal) ? nil : Self.deniedError
    }

    /// The standing by which the client's requests are judged; see `Principal.widened`.
    private var standingOfRequests: Standing {
        guard let control, control.isChecking else { return .free }
        let generation = control.generation
        return state.withLock { state in
            if state.generation != generation { Self.renew(&state, control, generation) }
            return checksCommands ? state.widenedStanding : state.standing
        }
    }

    /// The errors of the requests that are not permitted, by their index in the batch.
    private func refusals(of batch: borrowing RequestBatch, to principal: Principal) -> [Int: ServiceError] {
        let items = batch.items
        return batch.bytes.withUnsafeBytes { bytes in
            var errors: [Int: ServiceError] = [:]
            for (index, item) in items.enumerated() {
                let start = Int(item.offset)
                let view = UnsafeRawBufferPointer(rebasing: bytes[start..<(start + Int(item.length))])
                guard let request = try? Request(view, from: .logged), !request.operation.isInternal else {
                    errors[index] = Self.deniedError
                    continue
                }
                if let error = refusal(of: request, to: principal) { errors[index] = error }
            }
            return errors
        }
    }

    /// Checks without decoding whether a batch removes all keys or might name an internal key.
    private static func mayNeedAdministrator(_ batch: borrowing RequestBatch) -> Bool {
        if batch.items.contains(where: { $0.operation == .clear || $0.operation == .clearDatabases }) { return true }
        let prefix = Database.system.prefix
        return batch.bytes.withUnsafeBytes { bytes in
            bytes.indices.contains { bytes[$0] == 0xff && bytes[$0...].starts(with: prefix) }
        }
    }

    private func submit(
        _ batch: borrowing RequestBatch,
        to sink: any ReplySink,
        as principal: Principal,
        by send: (borrowing RequestBatch) -> Void
    ) {
        let items = batch.items
        if principal.isUnrestricted, !Self.mayNeedAdministrator(batch) { return pass(batch, by: send) }
        let errors = refusals(of: batch, to: principal)
        if errors.isEmpty { return pass(batch, by: send) }
        var rest = RequestBatch()
        var denied: [(tag: UInt64, error: ServiceError)] = []
        batch.bytes.withUnsafeBytes { bytes in
            var start = 0
            while start < items.count {
                // Joined requests are atomic, so they are allowed or refused together.
                var end = start + 1
                while end < items.count, items[end].joinsPrevious { end += 1 }
                let error = (start..<end).lazy.compactMap { errors[$0] }.first
                for index in start..<end {
                    let item = items[index]
                    if let error {
                        denied.append((item.tag, error))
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
        for (tag, error) in denied { sink.complete(tag, .failed(error)) }
        if !rest.items.isEmpty { pass(rest, by: send) }
    }

    package func scan(
        _ request: ScanRequest,
        completion: @escaping @Sendable (Result<ScanPage, ServiceError>) -> Void
    ) {
        if isForOneRequest { remember(KeyStart(request.prefix.isEmpty ? request.start : request.prefix)) }
        sampler?.offerScan(from: label)
        switch standing {
        case .free: service.scan(request, completion: completion)
        case .locked: completion(.failure(Self.lockedError))
        case .limited(let principal):
            do throws(ServiceError) {
                let reader =
                    checksCommands ? principal : try principal.running(["scan"] + (request.keysOnly ? [] : ["get"]))
                ReadableScan(service: service, principal: reader, request: request, completion: completion).start()
            } catch {
                completion(.failure(error))
            }
        }
    }

    package static var countingDeniedError: ServiceError {
        ServiceError(.permissionDenied, "counting keys requires permission to read all keys")
    }

    package func census(
        _ consistency: Consistency,
        of database: Database?,
        in slots: SlotSet?,
        for interest: ReadInterest?,
        completion: @escaping @Sendable (Result<KeyCensus, ServiceError>) -> Void
    ) {
        guard mayCount else { return completion(.failure(isLocked ? Self.lockedError : Self.countingDeniedError)) }
        service.census(consistency, of: database, in: slots, for: interest, completion: completion)
    }

    package func keepScanPosition(_ key: [UInt8], after previous: UInt64) -> UInt64 {
        service.keepScanPosition(key, after: previous)
    }

    package func scanPosition(
        _ cursor: UInt64,
        completion: @escaping @Sendable (Result<[UInt8], ServiceError>) -> Void
    ) {
        // This returns only a position. A scan from there is filtered by permissions like any other.
        if isLocked {
            completion(.failure(Self.lockedError))
        } else {
            service.scanPosition(cursor, completion: completion)
        }
    }

    package func submit(_ request: ShardRequest, completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void) {
        if isLocked { return completion(.failure(Self.lockedError)) }
        if request.clears, !isAdministrator, !(mayAdminister && request != .clear) {
            return completion(.failure(Self.administratorsOnly("remove all keys")))
        }
        if !request.clears, let error = sessionRefusal { return completion(.failure(error)) }
        if case .openSession = request, !mayWriteSomething {
            return completion(.failure(ServiceError(.permissionDenied, "this user has no permission to write")))
        }
        service.submit(request.owned(by: name), completion: completion)
    }

    private var sessionRefusal: ServiceError? {
        permit?.allows("kv.session") == false ? .commandDenied(["kv.session"]) : nil
    }

    /// Opens a session only in the key's shard, so that this works even if other Raft groups are unavailable.
    package func openSession(
        _ number: UInt64,
        lifeMilliseconds: UInt64,
        for key: UnsafeRawBufferPointer,
        completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void
    ) {
        guard mayWrite(key), permit?.mayWriteSomething != false else {
            return completion(.failure(isLocked ? Self.lockedError : Self.deniedError))
        }
        if let error = sessionRefusal { return completion(.failure(error)) }
        var batch = RequestBatch()
        let session = Ownership.session(number, of: name)
        batch.openSession(session, lifeMilliseconds: lifeMilliseconds, Slot(key: key), tag: 0)
        service.submit(batch, to: ShardReplies(count: 1, completion))
    }

    package func status(completion: @escaping @Sendable (NodeStatus) -> Void) { service.status(completion: completion) }

    package func slowRequests(completion: @escaping @Sendable ([SlowRequestRecord]) -> Void) {
        // Slow requests reveal keys, so only administrators see them.
        if isAdministrator { service.slowRequests(completion: completion) } else { completion([]) }
    }

    package func noteSlow(_ request: ServedRequest) { service.noteSlow(request) }

    /// Reports a slow request.
    ///
    /// If `key` is nil, the first key that this session saw is used, if it was recorded.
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

    /// The results name keys, so only administrators get them.
    package var usage: (any UsageService)? { isAdministrator ? service.usage : nil }

    /// The parts have keys in the system database, so they are judged by the key that they are meant for.
    package func uploadService(for key: UnsafeRawBufferPointer) throws(ServiceError) -> any KeyValueService {
        guard mayWrite(key) else { throw isLocked ? Self.lockedError : Self.deniedError }
        return try service.uploadService(for: key)
    }

    package var requestLimits: RequestLimits { service.requestLimits }
    package var shardLayout: ShardLayout { service.shardLayout }
}
