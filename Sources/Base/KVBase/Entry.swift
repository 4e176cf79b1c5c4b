/// The kind of a log entry.
///
/// The raw value is part of the disk and wire formats.
package enum EntryKind: UInt8, Sendable {
    /// The no-op that a new leader appends first.
    case empty = 0
    /// A batch of commands for the state machine.
    case commands = 1
    /// A change of the group's configuration.
    case configuration = 2
}

package struct Entry: Sendable, Equatable {
    package var index: LogIndex
    /// The term of the leader that created the entry.
    package var term: Term
    package var kind: EntryKind
    /// The leader's wall time when the entry was proposed, in milliseconds since 1970.
    ///
    /// It never decreases from one entry to the next.
    package var time: UInt64
    /// The CRC32C of kind, time and payload, seeded with the group.
    ///
    /// The leader computes it once. It is verified before a follower logs the entry and before the entry is applied,
    /// but not by the Raft core.
    package var checksum: UInt32
    /// The encoded commands or configuration; shared and never modified.
    package var payload: [UInt8]

    package init(index: LogIndex, term: Term, kind: EntryKind, time: UInt64, checksum: UInt32, payload: [UInt8]) {
        self.index = index
        self.term = term
        self.kind = kind
        self.time = time
        self.checksum = checksum
        self.payload = payload
    }

    /// The approximate encoded size in bytes.
    package var size: Int { payload.count + Entry.overhead }

    /// The approximate encoded size without the payload, in bytes.
    package static let overhead = 40
}
