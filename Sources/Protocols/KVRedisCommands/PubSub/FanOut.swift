import KVAccess
import KVListening
import KVService
import KVTelemetry
import NIOCore

/// Copies messages to their subscribers, in slices of the event loop's turns.
///
/// Each subscriber gets its messages in order. One that sends a command takes its waiting messages ahead of the others.
final class FanOut {
    typealias Members = ArraySlice<SubscriptionIndex<RedisSession>.Share>

    /// Messages that all subscribers of one channel or pattern receive.
    struct Delivery {
        let pushes: Pushes
        let subscription: Subscription
        let channel: [UInt8]
        /// The key that the messages are about, or else the channel.
        let subject: [UInt8]
        /// The subscribers that have not had their turn.
        var members: Members
    }

    /// How many subscribers are served between two looks at the clock.
    private static let membersPerStep = 8

    private let center: MessageCenter
    private var waiting = CircularBuffer<Delivery>()
    /// Deliveries are numbered from 1; these are the last one that was added, and the last one that is complete.
    private(set) var lastAdded: UInt64 = 0
    var lastCompleted: UInt64 { lastAdded - UInt64(waiting.count) }

    init(_ center: MessageCenter) { self.center = center }

    func add(_ delivery: Delivery) {
        waiting.append(delivery)
        lastAdded += 1
    }

    /// Delivers until the slice is over; returns whether it has room for further work.
    func advance(in slice: inout TurnBudget.Slice) -> Bool {
        while let delivery = waiting.first {
            let (number, members) = (lastCompleted + 1, delivery.members.prefix(Self.membersPerStep))
            if members.count == delivery.members.count {
                waiting.removeFirst()
            } else {
                waiting.modify(waiting.startIndex) { $0.members.removeFirst(members.count) }
            }
            for share in members { push(delivery, number, to: share.member) }
            guard slice.hasRoom() else { return false }
        }
        return true
    }

    /// Gives a client its waiting messages; call this before its subscriptions change.
    func catchUp(_ session: RedisSession) {
        var number = max(lastCompleted, session.subscriber.lastDelivery)
        while number < lastAdded {
            let delivery = waiting[offset: Int(number - lastCompleted)]
            number += 1
            if session.subscriber.has(delivery.subscription) { push(delivery, number, to: session) }
        }
        session.subscriber.lastDelivery = lastAdded
    }

    private func push(_ delivery: Delivery, _ number: UInt64, to session: RedisSession) {
        guard session.subscriber.lastDelivery < number else { return }
        session.subscriber.lastDelivery = number
        let isAllowed =
            center.isPublic
            || delivery.channel.withUnsafeBytes { channel in
                delivery.subject.withUnsafeBytes { session.service.mayReceive(on: channel, about: $0) }
            }
        guard isAllowed else { return }
        session.pushes.push(delivery.pushes)
        center.delivered.add(UInt64(delivery.pushes.count))
    }
}
