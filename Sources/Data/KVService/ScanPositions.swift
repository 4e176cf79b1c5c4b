package import KVBase
package import KVRequests
import Synchronization

/// Maps this node's SCAN cursors to the keys at which the scans resume.
///
/// A cursor has 53 bits, to fit a JavaScript number: 16 bits of the node's id, then a counter. The counter starts at a
/// random value, so a cursor from before a restart is not mistaken for another scan's.
///
/// Each scan keeps its last two cursors, because a reply may be lost. When the table is full, the oldest cursor is
/// evicted. Restarted scans use a second table, so that other scans cannot evict them again.
package final class ScanPositions: Sendable {
    private typealias Position = (key: [UInt8], previous: UInt64?)

    private struct Table {
        var positions: [UInt64: Position] = [:]
        /// A lower bound on the cursor numbers in `positions`; eviction starts here.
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

    /// Each of the two tables holds at most `capacity` positions; `random` seeds the cursor counter.
    package init(node: NodeID, capacity: Int, random: UInt64) {
        self.node = Self.bits(node)
        self.capacity = max(1, capacity)
        // Start in the lower half of the range, so that the counter does not run out.
        let last = random & Self.numberMask >> 1
        state = Mutex(State(last: last))
    }

    /// Returns a cursor that resumes at `key`.
    ///
    /// `previous` is the scan's last cursor, or 0 for a new scan.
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

    /// The key at which a cursor resumes; nil if this node does not know the cursor.
    ///
    /// The cursor stays valid, so that a client can retry after a lost reply.
    package func find(_ cursor: UInt64) -> [UInt8]? {
        guard cursor >> Self.numberBits == node else { return nil }
        return state.withLock { $0[cursor & Self.numberMask]?.key }
    }

    /// Frees a cursor that `keep` has returned.
    package func forget(_ cursor: UInt64) { state.withLock { $0.remove(cursor & Self.numberMask) } }

    /// Whether the cursor was issued by another node.
    package func isForeign(_ cursor: UInt64) -> Bool { cursor != 0 && cursor >> Self.numberBits != node }

    /// Whether `node` may have issued the cursor.
    package static func isOf(_ cursor: UInt64, _ node: NodeID) -> Bool { cursor >> numberBits == bits(node) }

    /// Decodes a cursor that a peer has asked this node to look up.
    package static func cursor(in bytes: some Collection<UInt8>) -> UInt64? {
        bytes.count == 8 ? bytes.reduce(0) { $0 << 8 | UInt64($1) } : nil
    }

    /// Encodes a cursor for a lookup request to the peer that issued it.
    package static func bytes(of cursor: UInt64) -> [UInt8] {
        (0..<8).map { UInt8(truncatingIfNeeded: cursor >> (56 - 8 * UInt64($0))) }
    }

    package static let expired = ServiceError(.cursorExpired, "the cursor has expired: start again at 0")

    private static func bits(_ node: NodeID) -> UInt64 { node.rawValue & 0xffff }
    private static func shifted(_ bits: UInt64) -> UInt64 { bits << numberBits }
}
