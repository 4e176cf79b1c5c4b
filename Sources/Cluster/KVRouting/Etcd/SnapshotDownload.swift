import KVBase
import KVEnvironment
import KVEtcd
import KVEtcdSnapshot
import KVNodeCore
import KVRequests

/// Fetches one snapshot file for a client, from the `SnapshotSource` of this node or else of the keyspace's leader.
///
/// SENDABLE: touched on the home scheduler only, but any thread may release it.
final class SnapshotDownload: @unchecked Sendable {
    private static let retryNanoseconds: UInt64 = 100_000_000

    private let link: KeyspaceLink
    private let services: ClusterServices
    private let seen: SeenState
    /// The node that makes the file, and the file's id at that node.
    private var source: (node: NodeID, id: Int64)?

    init(_ link: KeyspaceLink, _ services: ClusterServices, _ seen: SeenState) {
        (self.link, self.services, self.seen) = (link, services, seen)
    }

    deinit { close() }

    func fetch(_ completion: @escaping EtcdLongMessage.Completion) {
        guard source != nil else { return open(since: link.now, isRetry: false, completion) }
        ask(.read) { [self] in completion(step(from: $0)) }
    }

    /// Finds a replica that can begin the file; once it has begun, no other replica can continue it.
    private func open(since start: UInt64, isRetry: Bool, _ completion: @escaping EtcdLongMessage.Completion) {
        guard link.slot != nil else { return completion(.failure(.failed(link.missingError))) }
        let finish: @Sendable (Result<[UInt8], ServiceError>) -> Void = { [self] result in
            let hasTime = !isRetry || link.now - start < link.settings.group.requestTimeoutNanoseconds
            guard case .failure(let error) = result, error.isRetryable, error.code != .overloaded, hasTime else {
                return completion(step(from: result))
            }
            close()
            link.after(nanoseconds: Self.retryNanoseconds) { [self] in open(since: start, isRetry: true, completion) }
        }
        let core = link.router.core
        guard let node = !isRetry && link.machine != nil ? link.settings.node : link.leader else {
            return finish(.failure(link.noLeaderError))
        }
        source = (node, Int64(truncatingIfNeeded: core.environment.randomness.next()))
        ask(.open, finish)
    }

    private func step(from answer: Result<[UInt8], ServiceError>) -> Result<EtcdLongMessage.Step, EtcdFailure> {
        answer.mapError(EtcdFailure.failed).decoding { try $0.withUnsafeBytes(EtcdSnapshotPiece.init) }.map { piece in
            guard !piece.bytes.isEmpty else { return .measuring }
            return .piece(seen.reply(piece.bytes, at: piece.revision), bytesLeft: piece.bytesLeft)
        }
    }

    /// Frees the file's place at its source; if the call is lost, the source does that later by itself.
    private func close() {
        ask(.close) { _ in }
        source = nil
    }

    private func ask(_ step: SnapshotSource.Step, _ then: @escaping @Sendable (Result<[UInt8], ServiceError>) -> Void) {
        guard let source else { return }
        let question = KeyspaceQuestion.encode([Int64(link.number), source.id, step.rawValue])
        services.call(SnapshotSource.service, on: source.node, question, completion: then)
    }
}
