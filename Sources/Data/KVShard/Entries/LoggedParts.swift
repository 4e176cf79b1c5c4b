package import KVBase
package import KVCollections
import KVRequests

// The fields of the internal operation `run parts`. docs/formats/entry.md
//
//   u64 id · varint count · u64 secret · varint staged bytes

/// One shard's commands of a write that is too large for one entry.
///
/// Earlier entries have stored them as the pages of a collection that no key names. So they are in snapshots and
/// backups like any rows, and the collector removes them if their leader never finishes.
package struct LoggedParts {
    /// Ids of real collections are revisions, which never get this high.
    static let idMark: UInt64 = 1 << 63

    package let head: PageKey
    package let count: UInt64
    /// The shard's chained hash before the first part.
    let secret: UInt64
    /// About how many bytes the commands write to the tablet.
    package let stagedBytes: UInt64

    package static func isID(_ id: UInt64) -> Bool { id & idMark != 0 }

    package func page(_ number: UInt64) -> PageKey {
        PageKey(slot: head.slot, id: head.id, part: .node, number: number)
    }

    var request: [UInt8] {
        var request: [UInt8] = [Operation.runParts.rawValue, 0]
        request.append(littleEndian: head.slot.rawValue)
        request.append(varint: 0)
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

    /// Nil for any other request, and for one that cannot be decoded.
    fileprivate init?(request bytes: UnsafeRawBufferPointer) {
        guard bytes.first == Operation.runParts.rawValue, let request = try? Request(bytes, from: .logged),
            case .runParts(let fields) = request.body
        else { return nil }
        try? self.init(fields, in: request.slot)
    }

    /// Nil if the entry runs no parts.
    package static func stagedBytes(ofEntry payload: [UInt8]) -> UInt64? {
        payload.withUnsafeBytes { payload in
            var (reader, sum) = (EntryReader(payload), UInt64?.none)
            while let command = try? reader.next() {
                if let parts = LoggedParts(request: command.request(in: payload)) {
                    sum = (sum ?? 0) &+ parts.stagedBytes
                }
            }
            return sum
        }
    }
}

extension ShardStateMachine {
    /// Defers the entry to a worker.
    ///
    /// A worker expands the parts beforehand, so it gets here only for a malformed or repeated request.
    func leavePartsToWorker() throws(ApplyError) -> StagedReply? {
        guard !isOnWorker else {
            throw .unreadableEntry(index: staged.appliedIndex, .invalid(offset: 0, what: "parts that cannot run"))
        }
        collections.needsWorker = true
        return nil
    }

    /// Replaces a `run parts` among `commands` with the stored commands, and returns the payload that holds them all.
    func expandingParts(of payload: [UInt8], at index: LogIndex) throws(ApplyError) -> [UInt8] {
        for (position, command) in commands.enumerated() where index > mark.appliedIndex && isServed(command) {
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
            commands.replaceSubrange(position...position, with: stored)
            // The leader has checked its own limits; this replica's settings must not matter.
            (allowance, secretOfParts) = (.unlimited, parts.secret)
            return expanded
        }
        return payload
    }
}
