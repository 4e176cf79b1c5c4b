import KVBase
import KVEnvironment
import KVNodeCore
import Logging

/// Makes a standby node's horizon durable before it is used, and gives up the common cut if it cannot be kept.
///
/// SENDABLE: touched on the home scheduler only.
final class CommonCut: @unchecked Sendable {
    /// The newest horizon that this node has stored.
    private(set) var durableHorizon: UInt64
    /// Called when entries that have waited for the horizon may be applied.
    var onChange: () -> Void = {}

    private let core: NodeCore
    private let store: LedgerStore
    private var isSaving = false
    /// When the cut was given up; nil once the standby stores the entries of a later poll.
    private var givenUpAt: UInt64?
    private var isGivingUp = false

    init(_ core: NodeCore, _ store: LedgerStore) {
        (self.core, self.store, durableHorizon) = (core, store, store.record.horizon)
    }

    /// Whether this node has a horizon that it does not use yet.
    var isPending: Bool { store.record.roster.hasFurtherGroups && store.record.horizon > durableHorizon }

    /// Whether entries may pass the horizon; each one that does must renew the doubt.
    ///
    /// A standby without a recovery point has nothing to protect, and may lack whole groups for a long time.
    var isWaived: Bool {
        store.record.doubt != nil && (givenUpAt != nil || store.record.point == nil)
    }

    /// Follows the ledger's horizon.
    ///
    /// The replicas announce that they will apply the same entries after a crash, so they must find this horizon again.
    func advance() {
        assert(core.home.isCurrentOrIdle)
        if let givenUpAt, store.ledger.storedAskedAt > givenUpAt { self.givenUpAt = nil }
        guard isPending, !exchange(&isSaving, with: true) else { return }
        store.save { [self, horizon = store.record.horizon] in
            assert((durableHorizon...store.record.horizon).contains(horizon), "invariant 3 of StandbyLedger")
            (isSaving, durableHorizon) = (false, horizon)
            onChange()
            advance()
        }
    }

    func giveUp(because cause: String) {
        assert(core.home.isCurrentOrIdle)
        guard !exchange(&isGivingUp, with: true) else { return }
        let reason = "node \(core.settings.node) has given up the common cut of the groups, because \(cause)"
        core.log.warning("the standby is not consistent until it has caught up", metadata: ["reason": "\(reason)"])
        store.doubt(reason) { [self] in
            (isGivingUp, givenUpAt) = (false, core.clock.monotonicNanoseconds)
            onChange()
        }
    }
}
