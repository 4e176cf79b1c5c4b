import Hummingbird
import KVAdminModel
import KVBase
import KVEtcd
import KVRequests
import KVService

// The routes for `kvctl etcd` and for the console. etcd's own API has another listener.
//
//     GET    /admin/v1/etcd?keyspace=          the counters of the keyspaces that are in use
//     POST   /admin/v1/etcd/import?keyspace=   the body is an encoded `EtcdCommand.importing`
//     GET    /v1/browse/keyspaces              the numbers of the used keyspaces in which the client may read
//     GET    /v1/browse/value?keyspace=&key=   one key with its value

extension HTTPServerContext {
    private static let importBodyTimeout = Duration.seconds(60)

    /// Runs a route of etcd keyspaces; nil if the path does not match one.
    func etcdRoute(
        _ request: Request,
        _ context: HTTPContext,
        _ target: Target,
        _ endpoint: inout Endpoint
    ) async throws(HTTPFailure) -> Response? {
        let routes: [Endpoint] = [.etcd, .etcdImport, .browsedKeyspaces, .browsedValue]
        guard let found = routes.first(where: { $0.rawValue == target.path }) else { return nil }
        endpoint = found
        switch (found, request.method) {
        case (.etcd, .get):
            try target.check(["keyspace"])
            return json(.ok, fields: ["keyspaces": try await usedKeyspaces(only: target.keyspace())])
        case (.etcdImport, .post): return try await importStep(request, context, target)
        case (.browsedKeyspaces, .get): return try await browseKeyspaces(target)
        case (.browsedValue, .get): return try await browseValue(target)
        default: throw notAllowed(found == .etcdImport ? "POST" : "GET")
        }
    }

    /// The etcd service; nil if the cluster has never used a keyspace, because some nodes may then be too old to ask.
    ///
    /// Feature level 0 does not count as too low, because a restored cluster reports it until group 0 is initialized.
    var usedEtcd: (any EtcdService)? { (1..<FeatureLevel.etcd).contains(service.featureLevel) ? nil : etcd }

    func usedKeyspaces(only wanted: Int? = nil) async throws(HTTPFailure) -> [EtcdKeyspaceStatus] {
        guard let usedEtcd else { return [] }
        var used: [EtcdKeyspaceStatus] = []
        for number in wanted.map({ $0..<$0 + 1 }) ?? 0..<ShardRanges.countMax {
            do {
                let status = try await EtcdFailure.unwrap(usedEtcd.etcdKeyspace(number).status)
                let state = status.state
                if !state.isUnused {
                    used.append(.init(number, status))
                }
            } catch {
                guard error.status == .notFound, wanted == nil else { throw error }
                break
            }
        }
        return used
    }

    private func importStep(
        _ request: Request,
        _ context: HTTPContext,
        _ target: Target
    ) async throws(HTTPFailure) -> Response {
        try target.check(["keyspace"])
        let (bytesMax, timeout) = (EtcdLimits.commandBytesMax, Self.importBodyTimeout)
        let body = try await readBody(request, context, bodies, bytesMax: bytesMax, timeout: timeout)
        guard case .importing(let id, let step) = try? body.withUnsafeBytes(EtcdCommand.init(decoding:)), id != 0 else {
            throw .badRequest("the body is not a step of an import; use 'kvctl etcd import' of the nodes' release")
        }
        adminCall?.findings.withLock { $0.subject = step.summary }
        guard let keyspace = etcd?.etcdKeyspace(try target.keyspace() ?? 0) else {
            throw HTTPFailure(.notFound, "not_found", "this server does not support etcd keyspaces")
        }
        let reply = try await EtcdFailure.unwrap { keyspace.run(.importing(id: id, step), completion: $0) }
        return json(.ok, fields: ["revision": reply.revision])
    }
}

extension Target {
    func keyspace() throws(HTTPFailure) -> Int? {
        guard let given = text("keyspace") else { return nil }
        guard let number = Int(given), (0..<ShardRanges.countMax).contains(number) else {
            throw .badRequest("'keyspace' is '\(given)'; expected the number of an initial shard")
        }
        return number
    }
}

extension EtcdFailure {
    /// Waits for a keyspace's answer.
    static func unwrap<Value: Sendable>(
        _ call: (@escaping @Sendable (Result<Value, EtcdFailure>) -> Void) -> Void
    ) async throws(HTTPFailure) -> Value {
        let result = await withCheckedContinuation { continuation in call { continuation.resume(returning: $0) } }
        switch result {
        case .success(let value): return value
        // Drop the leader's name from the error, so that the request is not forwarded. Its body has already been
        // consumed.
        case .failure(.failed(let error)): throw HTTPFailure(ServiceError(error.code, error.message))
        case .failure(.refused(let refusal)):
            let hint = refusal == .keyspaceInUse ? " with --keyspace; 'kvctl etcd status' lists the used ones" : ""
            let text = String(refusal.message.trimmingPrefix("kv: ")) + hint
            throw HTTPFailure(ServiceError(refusal == .requestTooLarge ? .tooLarge : .conflict, text))
        }
    }
}

extension EtcdImportStep {
    /// The step for the audit log, without keys and values.
    fileprivate var summary: String {
        switch self {
        case .begin: "step=begin"
        case .add(let leases, let keys): "step=add keys=\(keys.count) leases=\(leases.count)"
        case .finish(let revision, let count): "step=finish keys=\(count) sourceRevision=\(revision)"
        case .cancel: "step=cancel"
        }
    }
}

extension EtcdKeyspaceStatus {
    fileprivate init(_ number: Int, _ status: EtcdStatus) {
        self.init(keyspace: number)
        let state = status.state
        (importing, revision, compactedRevision) = (state.isImporting, state.revision, max(0, state.compacted))
        (keys, leases, liveBytes, storedBytes) = (state.keyCount, state.leaseCount, state.liveBytes, state.storedBytes)
        leader = status.leader?.description
    }
}
