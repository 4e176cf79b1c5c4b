package import KVAdminModel
import KVBase
import KVController
import KVEnvironment
import KVNodeCore
package import KVRequests
import KVService

/// Sends this node's traffic samples to any node that asks, and merges all nodes' samples for an administrator.
///
/// Samples are counted on a worker, because that takes milliseconds.
///
/// SENDABLE: touched on the home scheduler only, except for constants.
package final class HotKeyFinder: @unchecked Sendable {
    package typealias Completion = @Sendable (Result<HotKeys, ServiceError>) -> Void

    /// How long to wait for the nodes' samples.
    ///
    /// The wait is short, because a hung node may be the very reason why the operator is looking for hot keys.
    private static let patienceNanoseconds: UInt64 = 2_000_000_000
    private static let roundsMax = 16

    let sampler: TrafficSampler
    private let core: NodeCore
    private let services: ClusterServices
    private var roundCount = 0

    init(_ core: NodeCore, _ services: ClusterServices) {
        self.core = core
        self.services = services
        sampler = TrafficSampler(seed: core.settings.node.rawValue) { [clock = core.clock] in
            clock.monotonicNanoseconds
        }
    }

    func answer(_ question: [UInt8], reply: @escaping ClusterService.Completion) throws(DecodingError) {
        assert(core.home.isCurrentOrIdle)
        let seconds = try UsageFormat.windowSeconds(in: question)
        let (log, now, map) = (sampler.log, core.clock.monotonicNanoseconds, core.cluster.shardMap)
        core.environment.errands.submit {
            reply(.success(NodeTraffic(log, seconds: seconds, now: now, shard: map.shard(of:)).encoded))
        }
    }

    func find(_ query: HotQuery, completion: @escaping Completion) {
        assert(core.home.isCurrentOrIdle)
        guard roundCount < Self.roundsMax else {
            let text = "\(roundCount) requests for hot keys are already waiting; try again"
            return completion(.failure(ServiceError(.overloaded, text)))
        }
        roundCount += 1
        let (nodes, question) = (core.cluster.membersAndSelf, UsageFormat.question(windowSeconds: query.windowSeconds))
        services.callAll(UsageFormat.hotService, question, patienceNanoseconds: Self.patienceNanoseconds) { [self] in
            roundCount -= 1
            merge($0, of: nodes, query, completion)
        }
    }

    private func merge(
        _ answers: [NodeID: Result<[UInt8], ServiceError>],
        of nodes: [NodeID],
        _ query: HotQuery,
        _ completion: @escaping Completion
    ) {
        let map = core.cluster.shardMap
        let owners = core.cluster.allShards.reduce(into: [ShardID: (group: GroupID, leader: NodeID?)]()) {
            owners,
            shard in
            let group = map.owner(of: shard).group
            owners[shard] = (group, core.leaders.leader(of: group))
        }
        core.environment.errands.submit {
            var (traffic, missing) = (NodeTraffic(), [HotKeys.MissingNode]())
            traffic.windowMilliseconds = UInt64(query.windowSeconds) * 1_000
            for node in nodes {
                do {
                    let late = ServiceError(.timeout, "node \(node) did not answer in time")
                    traffic.add(try NodeTraffic(decoding: (answers[node] ?? .failure(late)).get()))
                } catch {
                    let reason = (error as? ServiceError)?.message ?? "its answer cannot be decoded: \(error)"
                    missing.append(HotKeys.MissingNode(node: "\(node)", reason: reason))
                }
            }
            var report = traffic.report(count: query.topCount, shard: map.shard(of:)) { owners[$0] }
            report.missingNodes = missing
            completion(.success(report))
        }
    }
}
