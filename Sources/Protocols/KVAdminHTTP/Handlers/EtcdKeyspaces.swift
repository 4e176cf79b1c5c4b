import KVAdminModel
import KVBase
import KVEtcd
import KVRequests
import KVService

/// The node's etcd keyspaces, for `kvctl etcd` and for the console; etcd's own API has another listener.
struct EtcdKeyspaces {
    private static let importBodyTimeout = Duration.seconds(60)

    private let service: any KeyValueService
    let etcd: (any EtcdService)?

    init(_ service: any KeyValueService) { (self.service, etcd) = (service, service as? any EtcdService) }

    var handlers: [AdminHandler] {
        [
            AdminHandler(\.data.etcdKeyspaces) { try await used(only: $0.query.keyspace()) },
            AdminHandler(\.data.importEtcd, importStep),
        ]
    }

    func used(only wanted: Int? = nil) async throws(ServiceError) -> [EtcdKeyspaceStatus] {
        guard let etcd else { return [] }
        var used: [EtcdKeyspaceStatus] = []
        for number in wanted.map({ $0..<$0 + 1 }) ?? 0..<ShardRanges.countMax {
            do {
                let status = try await EtcdFailure.unwrap(etcd.etcdKeyspace(number).status)
                if !status.state.isUnused { used.append(.init(number, status)) }
            } catch {
                guard error.code == .notFound, wanted == nil else { throw error }
                break
            }
        }
        return used
    }

    private func importStep(_ call: any AdminCall) async throws -> Int64 {
        let body = try await call.readBytes(max: EtcdLimits.commandBytesMax, timeout: Self.importBodyTimeout)
        guard case .importing(let id, let step) = try? body.withUnsafeBytes(EtcdCommand.init(decoding:)), id != 0 else {
            let text = "the body is not a step of an import; use 'kvctl etcd import' of the nodes' release"
            throw ServiceError(.badRequest, text)
        }
        call.note(subject: step.summary)
        guard let keyspace = etcd?.etcdKeyspace(try call.query.keyspace() ?? 0) else {
            throw ServiceError(.notFound, "this server does not support etcd keyspaces")
        }
        return try await EtcdFailure.unwrap { keyspace.run(.importing(id: id, step), completion: $0) }.revision
    }
}

extension QueryParameters {
    func keyspace() throws(ServiceError) -> Int? {
        guard let given = text("keyspace") else { return nil }
        guard let number = Int(given), (0..<ShardRanges.countMax).contains(number) else {
            throw .invalid("keyspace", given, expected: "the number of an initial shard")
        }
        return number
    }
}

extension EtcdFailure {
    /// Waits for a keyspace's answer.
    static func unwrap<Value: Sendable>(
        _ call: (@escaping @Sendable (Result<Value, EtcdFailure>) -> Void) -> Void
    ) async throws(ServiceError) -> Value {
        switch await awaitValue(call) {
        case .success(let value): return value
        // Drop the leader's name from the error, so that the request is not forwarded.
        case .failure(.failed(let error)): throw ServiceError(error.code, error.message)
        case .failure(.refused(let refusal)):
            let hint = refusal == .keyspaceInUse ? " with --keyspace; 'kvctl etcd status' lists the used ones" : ""
            let text = String(refusal.message.trimmingPrefix("kv: ")) + hint
            throw ServiceError(refusal == .requestTooLarge ? .tooLarge : .conflict, text)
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
