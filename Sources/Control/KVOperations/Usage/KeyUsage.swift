import KVAdminModel
import KVBase
import KVController
import KVEnvironment
import KVNodeCore
package import KVRequests
import KVRouting
package import KVService

/// Connects the search for hot keys and big keys with the node's calls, ticks and alarms.
///
/// SENDABLE: touched on the home scheduler only; the methods of `UsageService` hop there.
package final class KeyUsage: UsageService, @unchecked Sendable {
    private let core: NodeCore
    private let services: ClusterServices
    private let router: Router
    private let alarms: Alarms
    private let hot: HotKeyFinder
    private let big: BigKeyFinder
    private let reader: SpaceReader

    init(_ core: NodeCore, _ services: ClusterServices, _ router: Router, _ alarms: Alarms) {
        self.core = core
        self.services = services
        self.router = router
        self.alarms = alarms
        hot = HotKeyFinder(core, services)
        big = BigKeyFinder(core, services)
        reader = SpaceReader(core)
    }

    /// Any thread may use the sampler.
    package var sampler: TrafficSampler { hot.sampler }

    /// Starts to answer the questions of other nodes.
    package func start() {
        assert(core.home.isCurrentOrIdle)
        serve(UsageFormat.hotService) { try $0.hot.answer($1, reply: $2) }
        serve(UsageFormat.bigService) { try $0.reader.answer($1, reply: $2) }
    }

    private func serve(
        _ service: String,
        _ answer: @escaping @Sendable (KeyUsage, [UInt8], @escaping ClusterService.Completion) throws -> Void
    ) {
        services.serve(service) { [weak self] question, _, reply in
            guard let self else { return reply(.failure(ServiceError(.unavailable, "the node has stopped"))) }
            do { try answer(self, question, reply) } catch {
                reply(.failure(ServiceError(.badRequest, "the question for '\(service)' cannot be decoded: \(error)")))
            }
        }
    }

    package func tick(now: UInt64) {
        assert(core.home.isCurrentOrIdle)
        big.forgetIdleScans(at: now)
        router.slotLoad.review(at: now)
        let text = router.slotLoad.finding.map {
            "slot \($0.slot) of shard \(core.cluster.shardMap.shard(of: $0.slot)) causes \($0.percent)% of this node's load,"
                + " which more nodes cannot relieve: run 'kvctl hot' to find its keys and clients"
        }
        alarms.setHostAlarm(.hotSlot, text)
    }

    package func hotKeys(_ query: HotQuery, completion: @escaping HotKeyFinder.Completion) {
        core.home.perform { [self] in hot.find(query, completion: completion) }
    }

    package func bigKeys(_ query: SpaceQuery, completion: @escaping BigKeyFinder.Completion) {
        core.home.perform { [self] in big.start(query, completion: completion) }
    }

    package func bigKeys(continuing scan: String, completion: @escaping BigKeyFinder.Completion) {
        core.home.perform { [self] in big.resume(scan, completion: completion) }
    }
}
