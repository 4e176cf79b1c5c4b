package import KVBase
package import KVCollections
import KVRequests

// The fields of the internal operation `run parts`. docs/formats/entry.md
//
//   u64 id · varint count · u64 secret · varint staged bytes

/// Locates one shard's commands for a write that is too large for a single log entry.
///
/// Earlier entries store the commands in parts, as the pages of a collection that belongs to no key. Snapshots and
/// backups therefore include them, and they are garbage-collected if the leader never finishes the write.
package struct LoggedParts {
    /// The bit that is set in the id of a collection that stores the parts of a large write.
    ///
    /// Ordinary ids are revision numbers, which never get this high.
    static let idMark: UInt64 = 1 << 63

    package let head: PageKey
    package let count: UInt64
    /// The shard's chained hash before the first part was logged.
    ///
    /// The stored commands run with this value as their `CommandContext.secret`.
    let secret: UInt64
    /// About how many bytes the commands write to the tablet.
    package let stagedBytes: UInt64

    package static func isID(_ id: UInt64) -> Bool { id & idMark != 0 }

    package func page(_ number: UInt64) -> PageKey {
        PageKey(slot: head.slot, id: head.id, part: .node, number: number)
    }

    var request: [UInt8] {
        var request = [UInt8](request: .runParts, in: head.slot)
        request.append(littleEndian: head.id)
        request.append(varint: count)
        request.append(littleEndian: secret)
        request.append(varint: stagedBytes)
        return request
    }
}

extension LoggedParts {
    package init(_ fields: UnsafeRawBufferPointer, in slot: Slot) throws(DecodingError) {
        var reader = ByteReader(fields)
        head = PageKey(slot: slot, id: try reader.readLittleEndian(), part: .head)
        count = try reader.readVarint()
        secret = try reader.readLittleEndian()
        stagedBytes = try reader.readVarint()
    }

    /// Decodes a `runParts` request; nil if the request has another operation or is malformed.
    fileprivate init?(request bytes: UnsafeRawBufferPointer) {
        guard bytes.first == Operation.runParts.rawValue, let request = try? Request(bytes, from: .logged),
            case .runParts(let fields) = request.body
        else { return nil }
        try? self.init(fields, in: request.slot)
    }
}

extension ShardStateMachine {
    /// Marks the current entry as needing a worker, because the entry contains a `runParts` request.
    ///
    /// A worker expands that request before it runs the entry. If this method is called on a worker anyway, the request
    /// must be malformed or duplicated, so the method throws.
    func leavePartsToWorker() throws(ApplyError) -> StagedReply? {
        guard !isOnWorker else {
            throw .unreadableEntry(index: entry.mark.appliedIndex, .invalid(offset: 0, what: "parts that cannot run"))
        }
        entry.collections.needsWorker = true
        return nil
    }

    /// Replaces a `runParts` command in `commands` with the commands stored in its parts.
    ///
    /// Returns the payload with those commands appended.
    func expandingParts(of payload: [UInt8], at index: LogIndex) throws(ApplyError) -> [UInt8] {
        for (position, command) in entry.commands.enumerated() where index > mark.appliedIndex && isServed(command) {
            guard let parts = payload.withUnsafeBytes({ LoggedParts(request: command.request(in: $0)) }) else {
                continue
            }
            var (expanded, stored) = (payload, [EntryCommand]())
            do {
                for number in 0..<parts.count {
                    guard let part = try reader.page(parts.page(number), memoryOnly: false) else {
                        throw DecodingError.invalid(offset: 0, what: "a large write without its part \(number)")
                    }
                    expanded += part
                }
                try expanded[payload.count...].withUnsafeBytes { bytes in
                    var (reader, next) = (ByteReader(bytes), command)
                    while !reader.isAtEnd {
                        next.length = try reader.readLengthPrefixed().count
                        next.offset = payload.count + reader.offset - next.length
                        stored.append(next)
                    }
                }
            } catch {
                throw ApplyError(error, in: shard)
            }
            entry.commands.replaceSubrange(position...position, with: stored)
            // Run the parts without size limits. The leader has already enforced its limits, and the result must not
            // depend on this replica's settings.
            (entry.allowance, trialInputs.secret) = (.unlimited, parts.secret)
            return expanded
        }
        return payload
    }
}
