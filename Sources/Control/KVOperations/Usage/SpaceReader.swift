import DequeModule
import KVBase
import KVController
import KVEnvironment
import KVNodeCore
import KVReplication
import KVRequests
import KVService
import KVShard
import KVStorage

/// Runs the steps of scans for big keys on this node's replicas.
///
/// Steps run one at a time in the low-priority pool, and each is followed by a rest of the same length. All scans
/// together therefore take at most half of one thread and of the disk's time.
///
/// SENDABLE: touched on the home scheduler only.
final class SpaceReader: @unchecked Sendable {
    private static let waitingMax = 16
    private static let restNanosecondsMax: UInt64 = 1_000_000_000

    private let core: NodeCore
    private var waiting: Deque<(step: SpaceStep, reply: ClusterService.Completion)> = []
    private var isBusy = false

    init(_ core: NodeCore) {
        self.core = core
    }

    func answer(_ question: [UInt8], reply: @escaping ClusterService.Completion) throws(DecodingError) {
        assert(core.home.isCurrentOrIdle)
        let step = try SpaceStep(decoding: question)
        guard waiting.count < Self.waitingMax else {
            return reply(.failure(ServiceError(.overloaded, "too many scans for big keys are running; try again")))
        }
        waiting.append((step, reply))
        if !isBusy { startNext() }
    }

    private func startNext() {
        isBusy = !waiting.isEmpty
        guard let (step, reply) = waiting.popFirst() else { return }
        pin(step.shard) { [self] pinned in
            core.environment.background.submit { [self] in
                let start = core.clock.monotonicNanoseconds
                reply(pinned.flatMap { Self.run(step, in: $0) })
                let rest = min(core.clock.monotonicNanoseconds - start, Self.restNanosecondsMax)
                _ = core.home.schedule(afterNanoseconds: rest) { [weak self] in self?.startNext() }
            }
        }
    }

    private static func run(_ step: SpaceStep, in shard: PinnedShard<Tablet>) -> Result<[UInt8], ServiceError> {
        do {
            return .success(try SpaceWalk.step(step.query, from: step.cursor, in: shard).encoded)
        } catch {
            return .failure(ServiceError(.corruption, "a tablet cannot be read: \(error)"))
        }
    }

    /// Takes a snapshot of a shard, once the replica has applied all acknowledged writes.
    private func pin(
        _ shard: ShardID,
        _ completion: @escaping @Sendable (Result<PinnedShard<Tablet>, ServiceError>) -> Void
    ) {
        let absent = ServiceError(.moving, "the shard has no complete replica there; try again")
        guard shard.rawValue < core.cluster.shardMap.shardCount,
            let group = core.groups[core.cluster.shardMap.owner(of: shard).group], core.cluster.mayRead(group)
        else { return completion(.failure(absent)) }
        group.barrier { [self, id = group.id] error in
            if let error { return completion(.failure(error)) }
            // A frozen tablet lacks the writes that the shard's next group may have taken.
            let pinned = core.groups.shardMachine(of: id)?.pin().first {
                $0.shard == shard && $0.mark.flags.isDisjoint(with: [.frozen, .released])
            }
            completion(pinned.map { .success($0) } ?? .failure(absent))
        }
    }
}
