package import KVBase
import KVController
import KVEnvironment
import KVNodeCore
import KVReplication
import KVRouting
package import KVService
import KVTransport
import Logging

/// Runs a node's sentinel: exchanges notices with the other sentinels, and carries out the decisions of `MasterChoice`
/// and `OwnAvailability`.
///
/// It does nothing until `start` is called, so a node without the listener `resp_sentinel` has no extra work.
///
/// SENDABLE: touched on the home scheduler only.
package final class SentinelRunner: SentinelService, @unchecked Sendable {
    private static let tickNanoseconds: UInt64 = 100_000_000
    /// An unchanged notice is repeated after this many ticks.
    private static let ticksPerNotice = 2

    private let core: NodeCore
    private let contactWatch: ContactWatch
    private let readinessWatch: ReadinessWatch

    private var observer: (any SentinelObserver)?
    private var own: OwnAvailability
    private var choice: MasterChoice
    private var hasClients = false
    private var currentPicture: SentinelPicture
    private var sentNotice = SentinelNotice()
    private var isUpdateDue = false
    /// The queries that wait for the next master; the listener's limit on commands in flight bounds their number.
    private var waiters: [@Sendable (SentinelPicture) -> Void] = []

    init(_ core: NodeCore, _ contactWatch: ContactWatch, _ readinessWatch: ReadinessWatch) {
        self.core = core
        self.contactWatch = contactWatch
        self.readinessWatch = readinessWatch
        // A node notices within two election timeouts that it is cut off. The patience must be longer: by the time that
        // such a node gives up on the master, it then knows that it is not ready, and does not name itself.
        let election = UInt64(core.settings.group.electionTicks) * core.settings.group.tickNanoseconds
        let patience = max(500_000_000, 2 * election) + 3 * Self.tickNanoseconds
        own = OwnAvailability(patienceNanoseconds: patience)
        choice = MasterChoice(own: core.settings.node, patienceNanoseconds: patience)
        currentPicture = SentinelPicture(cluster: core.identity.cluster)
        currentPicture.patienceMilliseconds = patience / 1_000_000
    }

    package func start(_ observer: any SentinelObserver) {
        core.home.perform { [self] in
            self.observer = observer
            tick(0)
        }
    }

    package func picture(isForClient: Bool, completion: @escaping @Sendable (SentinelPicture) -> Void) {
        core.home.perform { [self] in
            if isForClient { hasClients = true }
            waiters.append(completion)
            update()
        }
    }

    package func receive(_ notice: SentinelNotice, from node: NodeID) {
        assert(core.home.isCurrentOrIdle)
        if notice.hasClients { hasClients = true }
        if choice.hear(notice, from: node, now: core.clock.monotonicNanoseconds) { updateSoon() }
    }

    package func peerDisconnected(_ node: NodeID) {
        assert(core.home.isCurrentOrIdle)
        choice.forget(node)
        updateSoon()
    }

    /// Decides again after the current event, instead of at the next tick.
    package func updateSoon() {
        guard observer != nil, !exchange(&isUpdateDue, with: true) else { return }
        core.home.execute { [self] in
            isUpdateDue = false
            update()
        }
    }

    private func tick(_ number: Int) {
        update(repeatsNotice: number % Self.ticksPerNotice == 0)
        guard !core.lifecycle.isStopping else { return }
        _ = core.home.schedule(afterNanoseconds: Self.tickNanoseconds) { [weak self] in self?.tick(number + 1) }
    }

    private func update(repeatsNotice: Bool = false) {
        let now = core.clock.monotonicNanoseconds
        let addresses = sentinelAddresses
        own.note(health, now: now)
        let eligible = addresses.map(\.id).filter(core.cluster.sites.isMain)
        choice.decide(members: eligible, leader: leader, ownAvailability: own.availability, now: now)

        let notice = SentinelNotice(availability: own.availability, master: choice.master, hasClients: hasClients)
        if exchange(&sentNotice, with: notice) != notice || repeatsNotice {
            let payload = notice.encoded
            for member in addresses where member.id != core.settings.node {
                core.calls.tell(member.id, .sentinel, payload)
            }
        }
        publishPicture(of: addresses.filter { core.cluster.mayDepend(on: $0.id) })
        if !choice.isChoosing || core.lifecycle.isStopping {
            for waiter in exchange(&waiters, with: []) { waiter(currentPicture) }
        }
        if let dismissal = own.takeDismissal(knowsMaster: choice.master != nil, now: now), hasClients {
            observer?.dismissClients(dismissal)
        }
    }

    private func publishPicture(of addresses: [Addresses]) {
        var picture = currentPicture
        (picture.masterID, picture.switchCount) = (choice.master, choice.switchCount)
        picture.members = addresses.map {
            SentinelPicture.Member(
                id: $0.id,
                address: $0.resp,
                sentinelAddress: $0.sentinel,
                isUsable: choice.availability(of: $0.id).isUsable,
                isHeard: choice.isHeard($0.id)
            )
        }
        guard picture != currentPicture else { return }
        if picture.masterID != currentPicture.masterID {
            core.log.info(
                "the sentinel's master changed",
                metadata: ["master": "\(picture.masterID?.description ?? "none")"]
            )
        }
        currentPicture = picture
        observer?.pictureChanged(to: picture)
    }

    // MARK: Inputs

    private typealias Addresses = (id: NodeID, resp: String, sentinel: String)

    /// The members that have a sentinel, in the order of their ids.
    private var sentinelAddresses: [Addresses] {
        core.cluster.members.keys.ordered().compactMap { id -> Addresses? in
            let addresses = core.cluster.addresses(of: id)
            guard let resp = addresses["resp"], let sentinel = addresses["resp_sentinel"] else { return nil }
            return (id, resp, sentinel)
        }
    }

    /// The leader of shard 0, which also coordinates the requests that span groups.
    private var leader: NodeID? { core.leaders.reachableLeader(of: core.cluster.shardMap.owner(of: ShardID(0)).group) }

    private var health: OwnAvailability.Health {
        let stored = core.controller.state.nodes[core.settings.node]
        let lacksLeader =
            core.lifecycle.isRetired || !core.cluster.reachesController || readinessWatch.lacksLeader
            || contactWatch.isCutOff
        return OwnAvailability.Health(
            isReady: readinessWatch.isReady && !lacksLeader,
            lacksLeader: lacksLeader,
            isDrained: stored?.isDraining == true || stored?.isLeaving == true,
            isStandby: !core.cluster.sites.isMain(core.settings.node),
            isStopping: core.lifecycle.shutdown.phase != .running
        )
    }
}
