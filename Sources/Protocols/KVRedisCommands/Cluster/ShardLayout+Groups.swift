import KVBase
import KVRequests

extension ShardLayout {
    /// Whether a request that uses these slots should go straight to the coordinator.
    ///
    /// An outdated answer only costs time: the coordinator runs any request, and leaders forward the requests that they
    /// cannot run.
    @inline(__always)
    func needsCoordinator(for slots: @autoclosure () -> some Sequence<Slot>) -> Bool {
        guard isDivided else { return false }
        var first: GroupID?
        return slots().contains { slot in
            let group = locate(slot).group
            return exchange(&first, with: group) ?? group != group
        }
    }
}
