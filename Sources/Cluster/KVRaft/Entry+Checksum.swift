package import KVBase

extension Entry {
    /// The CRC32C of an entry's group, kind, time and payload.
    /// - Complexity: O(payload).
    package static func checksum(group: GroupID, kind: EntryKind, time: UInt64, payload: [UInt8]) -> UInt32 {
        let start = CRC32C.checksum(of: UInt64(group.rawValue) << 8 | UInt64(kind.rawValue))
        return CRC32C.checksum(payload, seed: CRC32C.checksum(of: time, seed: start))
    }

    /// Whether the entry's checksum is correct for `group`.
    /// - Complexity: O(payload).
    package func holdsChecksum(group: GroupID) -> Bool {
        checksum == Self.checksum(group: group, kind: kind, time: time, payload: payload)
    }
}

/// An entry to append; the core assigns its index and term.
package struct ProposedEntry: Sendable, Equatable {
    package var kind: EntryKind
    /// The leader's wall time, in milliseconds since 1970.
    ///
    /// It must not be earlier than `RaftCore.lastTime`.
    package var time: UInt64
    /// The result of `Entry.checksum`.
    package var checksum: UInt32
    package var payload: [UInt8]

    package init(kind: EntryKind, time: UInt64, checksum: UInt32, payload: [UInt8]) {
        self.kind = kind
        self.time = time
        self.checksum = checksum
        self.payload = payload
    }

    /// Creates an entry and computes its checksum.
    package init(kind: EntryKind, time: UInt64, payload: [UInt8], group: GroupID) {
        self.init(
            kind: kind,
            time: time,
            checksum: Entry.checksum(group: group, kind: kind, time: time, payload: payload),
            payload: payload
        )
    }
}
