import KVBase
import NIOCore
import Synchronization

/// The writes that closed connections have left on this node, and the connections that wait for them.
///
/// Each such connection gets a number. A command waits only for lower numbers than its horizon, so waits form no cycle.
final class Departures: Sendable {
    /// A slot, or nil for all slots.
    typealias Place = Slot?

    private struct Entry {
        /// Whether the node has all of the connection's writes, and logs them before any later plain write.
        var isQueued = false
        var waiters: [ObjectIdentifier: RedisSession] = [:]
    }

    private struct State {
        var nextNumber: UInt64 = 0
        var entries: [UInt64: Entry] = [:]
        /// The connections that still have a write in each place, in ascending order.
        var writers: [Place: [UInt64]] = [:]

        mutating func hold(_ places: [Place], for number: UInt64) {
            for place in places {
                let position = writers[place]?.partitionPoint { $0 >= number } ?? 0
                writers[place, default: []].insert(number, at: position)
            }
        }

        mutating func release(_ places: [Place], of number: UInt64) {
            for place in places {
                let position = writers[place]?.partitionPoint { $0 >= number } ?? 0
                writers[place]?.remove(at: position)
                if writers[place]?.isEmpty == true { writers[place] = nil }
            }
        }
    }

    private let state = Mutex(State())
    private let restraints: Restraints

    init(_ restraints: Restraints) { self.restraints = restraints }

    /// The number that the next closed connection gets.
    var horizon: UInt64 { state.withLock { $0.nextNumber } }

    /// Adds a closed connection, and returns its number; no place may occur twice.
    func add(writingTo places: [Place]) -> UInt64 {
        state.withLock { state in
            let number = exchange(&state.nextNumber, with: state.nextNumber + 1)
            state.entries[number] = Entry()
            state.hold(places, for: number)
            restraints.set(.departures, true)
            return number
        }
    }

    /// Notes that a connection has finished its writes to some places; `isLast` if it has no others.
    func release(_ places: [Place], of number: UInt64, isLast: Bool) {
        wakeWaiters(of: number) { state in
            state.release(places, of: number)
            if isLast { state.entries[number] = nil }
            restraints.set(.departures, !state.entries.isEmpty)
        }
    }

    /// Changes the places that a connection holds, and keeps its rank among the closed connections.
    func replace(_ old: [Place], with new: [Place], of number: UInt64) {
        guard old != new else { return }
        wakeWaiters(of: number) { state in
            state.release(old, of: number)
            state.hold(new, for: number)
        }
    }

    func noteQueued(_ number: UInt64) { wakeWaiters(of: number) { $0.entries[number]?.isQueued = true } }

    private func wakeWaiters(of number: UInt64, after change: (inout State) -> Void) {
        let waiters = state.withLock { state in
            let waiters = state.entries[number]?.waiters ?? [:]
            state.entries[number]?.waiters = [:]
            change(&state)
            return waiters
        }
        for session in waiters.values.ordered(by: { $0.info.id < $1.info.id }) {
            session.loop.eventLoop.execute { session.markDirty() }
        }
    }

    /// Returns the connection that a command must wait for, if any; the session is woken when that one has progressed.
    func obstacle(
        to reach: CommandReach,
        of session: RedisSession,
        before horizon: UInt64,
        passingQueued: Bool
    ) -> UInt64? {
        state.withLock { state in
            func isInTheWay(_ number: UInt64) -> Bool { !passingQueued || state.entries[number]?.isQueued == false }
            let places: [Place] = reach.slots + [nil]
            let numbers =
                reach.extent == .all
                ? state.entries.keys.filter { $0 < horizon && isInTheWay($0) }
                : places.compactMap { state.writers[$0] }.compactMap { writers in
                    writers[..<writers.partitionPoint { $0 >= horizon }].last(where: isInTheWay)
                }
            guard let last = numbers.max() else { return nil }
            state.entries[last]?.waiters[ObjectIdentifier(session)] = session
            return last
        }
    }

    func stopWaiting(_ session: RedisSession, for number: UInt64) {
        _ = state.withLock { $0.entries[number]?.waiters.removeValue(forKey: ObjectIdentifier(session)) }
    }
}
