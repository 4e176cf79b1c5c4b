package import KVBase
import Synchronization

/// Where unfinished SCANs that began at this node go on.
///
/// A cursor has 53 bits, since JavaScript's numbers have no more: 16 of the node's id, below them a number. The numbers start at
/// random, so that a cursor from before a restart is unknown rather than another scan's. Of a scan that goes on, the last two cursors
/// are kept: one more than it needs, since a reply may be lost. The table is bounded; the oldest cursor is forgotten first.
package final class ScanPositions: Sendable {
    private struct State {
        var positions: [UInt64: (key: [UInt8], previous: UInt64?)] = [:]
        var last: UInt64
        /// No position has a lower number.
        var first: UInt64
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
        state = Mutex(State(last: last, first: last + 1))
    }

    /// A cursor for going on at `key`, for a scan that came here with the cursor `previous`; 0 where it began.
    package func keep(_ key: [UInt8], after previous: UInt64) -> UInt64 {
        state.withLock { state in
            let previous = previous >> Self.numberBits == node ? previous & Self.numberMask : nil
            if let previous, let older = state.positions[previous]?.previous { state.positions[older] = nil }
            state.last += 1
            state.positions[state.last] = (key, previous)
            while state.positions.count > capacity {
                state.positions[state.first] = nil
                state.first += 1
            }
            return Self.shifted(node) | state.last
        }
    }

    /// Where a cursor goes on; nil where it is not, or no longer, known here.
    ///
    /// It stays valid, so that a lost reply can be asked for again.
    package func find(_ cursor: UInt64) -> [UInt8]? {
        guard cursor >> Self.numberBits == node else { return nil }
        return state.withLock { $0.positions[cursor & Self.numberMask]?.key }
    }

    /// Frees a cursor that `keep` has returned.
    package func forget(_ cursor: UInt64) { state.withLock { $0.positions[cursor & Self.numberMask] = nil } }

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
