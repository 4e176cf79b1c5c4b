package import KVBase
package import KVRequests
import Synchronization

/// Where unfinished SCANs that began at this node go on.
///
/// A cursor has 53 bits, since JavaScript's numbers have no more: 16 of the node's id, below them a number. The numbers start at
/// random, so that a cursor from before a restart is unknown rather than another scan's. Of a scan that goes on, the last two cursors
/// are kept: one more than it needs, since a reply may be lost. The table is bounded; the oldest cursor is forgotten first.
/// Scans that have had to start over get a second table, so that the churn of other scans cannot make them start over again.
package final class ScanPositions: Sendable {
    private typealias Position = (key: [UInt8], previous: UInt64?)

    private struct Table {
        var positions: [UInt64: Position] = [:]
        /// No position has a lower number.
        var first: UInt64

        mutating func add(_ position: Position, as number: UInt64, capacity: Int) {
            if positions.isEmpty { first = number }
            positions[number] = position
            while positions.count > capacity {
                positions[first] = nil
                first += 1
            }
        }
    }

    private struct State {
        var last: UInt64
        var ordinary = Table(first: 0)
        var restarted = Table(first: 0)

        subscript(number: UInt64) -> Position? { ordinary.positions[number] ?? restarted.positions[number] }

        mutating func remove(_ number: UInt64) {
            ordinary.positions[number] = nil
            restarted.positions[number] = nil
        }
    }

    private static let numberBits: UInt64 = 37
    private static let numberMask: UInt64 = 1 << numberBits - 1

    private let node: UInt64
    private let capacity: Int
    private let state: Mutex<State>

    /// An empty table of at most `capacity` positions; `random` is where its numbers start.
    package init(node: NodeID, capacity: Int, random: UInt64) {
        self.node = Self.bits(node)
        self.capacity = max(1, capacity)
        // Half of them are left, so that the numbers do not end.
        let last = random & Self.numberMask >> 1
        state = Mutex(State(last: last))
    }

    /// A cursor for going on at `key`, for a scan that came here with the cursor `previous`; 0 where it began.
    package func keep(_ key: [UInt8], after previous: UInt64, hasRestarted: Bool = false) -> UInt64 {
        state.withLock { state in
            let previous = previous >> Self.numberBits == node ? previous & Self.numberMask : nil
            if let previous, let older = state[previous]?.previous { state.remove(older) }
            let number = state.last + 1
            state.last = number
            if hasRestarted || previous.flatMap({ state.restarted.positions[$0] }) != nil {
                state.restarted.add((key, previous), as: number, capacity: capacity)
            } else {
                state.ordinary.add((key, previous), as: number, capacity: capacity)
            }
            return Self.shifted(node) | number
        }
    }

    /// Where a cursor goes on; nil where it is not, or no longer, known here.
    ///
    /// It stays valid, so that a lost reply can be asked for again.
    package func find(_ cursor: UInt64) -> [UInt8]? {
        guard cursor >> Self.numberBits == node else { return nil }
        return state.withLock { $0[cursor & Self.numberMask]?.key }
    }

    /// Frees a cursor that `keep` has returned.
    package func forget(_ cursor: UInt64) { state.withLock { $0.remove(cursor & Self.numberMask) } }

    /// Whether only another node can know a cursor.
    package func isForeign(_ cursor: UInt64) -> Bool { cursor != 0 && cursor >> Self.numberBits != node }

    /// Whether a cursor may be of that node.
    package static func isOf(_ cursor: UInt64, _ node: NodeID) -> Bool { cursor >> numberBits == bits(node) }

    /// The cursor in the eight bytes that ask another node for its position.
    package static func cursor(in bytes: some Collection<UInt8>) -> UInt64? {
        bytes.count == 8 ? bytes.reduce(0) { $0 << 8 | UInt64($1) } : nil
    }

    /// The bytes that ask for a cursor's position.
    package static func bytes(of cursor: UInt64) -> [UInt8] {
        (0..<8).map { UInt8(truncatingIfNeeded: cursor >> (56 - 8 * UInt64($0))) }
    }

    /// The answer to a cursor that nobody knows.
    package static let expired = ServiceError(.cursorExpired, "the cursor has expired: start again at 0")

    private static func bits(_ node: NodeID) -> UInt64 { node.rawValue & 0xffff }
    private static func shifted(_ bits: UInt64) -> UInt64 { bits << numberBits }
}
