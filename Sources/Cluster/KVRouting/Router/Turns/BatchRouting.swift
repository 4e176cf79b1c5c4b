import KVBase
import KVController
import KVNodeCore
import KVReplication
import KVRequests

/// The deadline and barriers of reads that have already waited for a view.
struct EarlierWait: Sendable {
    /// When the reads time out, in monotonic nanoseconds.
    let deadline: UInt64
    /// The local replicas that may serve the reads without a new round.
    var barriers: [PassedBarrier] = []
}

/// Routes requests that have arrived together, and looks up only once what they have in common.
///
/// The caller must then call `turnEnd.ask()`.
struct BatchRouting {
    private let router: Router
    private let slots: SlotDirectory
    private let deadline: UInt64
    private let barriers: [PassedBarrier]
    /// The group of the previous request, and this node's replica of it.
    private var id: GroupID?
    private var group: GroupReplica?
    /// Whether `Route.decide` would submit any further write to that replica.
    private var submitsWrites = false

    init(_ router: Router, after wait: EarlierWait? = nil) {
        (self.router, slots) = (router, router.core.cluster.slots)
        (deadline, barriers) = (wait?.deadline ?? router.newDeadline, wait?.barriers ?? [])
    }

    mutating func route(
        _ items: UnsafeBufferPointer<RequestBatch.Item>,
        in bytes: UnsafeRawBufferPointer,
        to sink: any ReplySink
    ) {
        var (rest, arrival) = (items[...], router.takeArrivals(items.count))
        while !rest.isEmpty {
            if submitsWrites, let group { submitWrites(&rest, in: bytes, to: sink, &arrival, asLeaderOf: group) }
            guard let item = rest.popFirst() else { return }
            let (request, owner) = slots.address(item.request(in: bytes), item)
            if owner != id { (id, group) = (owner, router.core.groups[owner]) }
            let origin = Origin(sink: sink, tag: item.tag, deadline: deadline, arrival: arrival)
            arrival &+= 1
            let barrier = barriers.first { $0.group == owner && $0.suffices(for: item) }
            let route = router.route(request, to: owner, group, origin: origin, isRetry: false, after: barrier)
            submitsWrites = item.isWrite && route == .submit && router.treatsWritesAlike
        }
    }

    /// Submits the leading writes that belong to `group`, and removes them from `items`.
    ///
    /// The replica is borrowed for all of them. Retaining it is slow, because its callbacks refer to it weakly.
    @inline(never)
    private func submitWrites(
        _ items: inout Slice<UnsafeBufferPointer<RequestBatch.Item>>,
        in bytes: UnsafeRawBufferPointer,
        to sink: any ReplySink,
        _ arrival: inout UInt64,
        asLeaderOf group: GroupReplica
    ) {
        while let item = items.first, item.isWrite {
            let (request, owner) = slots.address(item.request(in: bytes), item)
            guard owner == group.id else { return }
            let origin = Origin(sink: sink, tag: item.tag, deadline: deadline, arrival: arrival)
            router.submit(request, origin: origin, asLeaderOf: group)
            (items, arrival) = (items.dropFirst(), arrival &+ 1)
        }
    }
}
