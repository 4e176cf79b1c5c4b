import KVTelemetry
import Logging
import NIOCore
import Synchronization

// A push takes its place behind the replies that are due when it arrives. It therefore never lands inside a reply, and an
// invalidation never overtakes the value that it is about. Only a blocked command is overtaken, because it may wait forever.

/// Arrays that clients have not asked for, encoded once for both versions of the protocol.
struct Pushes {
    private var bytes = ByteBuffer()
    /// The offset of each array; RESP3 needs another first byte there.
    private var starts: [Int] = []

    init() {}

    init(_ writeArray: (inout ByteBuffer) -> Void) { append(writeArray) }

    var count: Int { starts.count }
    var byteCount: Int { bytes.readableBytes }

    mutating func append(_ writeArray: (inout ByteBuffer) -> Void) {
        starts.append(bytes.writerIndex)
        writeArray(&bytes)
    }

    mutating func removeAll() {
        starts.removeAll(keepingCapacity: true)
        if bytes.capacity > 64 << 10 { bytes = ByteBuffer() } else { bytes.clear() }
    }

    fileprivate func write(to output: inout ByteBuffer, isRESP3: Bool) {
        let offset = output.writerIndex
        output.writeImmutableBuffer(bytes)
        if isRESP3 { for start in starts { output.setInteger(UInt8(ascii: ">"), at: offset + start) } }
    }
}

extension RESPConnection {
    /// Pushes are written to the socket before the turn ends once so many bytes wait.
    private static let earlyWriteBytes = 64 << 10

    func push(_ pushes: Pushes) {
        guard !isClosing, !hasOverflowed, hasRoomForPush else { return }
        // Each subscriber gets its own copy of a large message, so the limit for all clients is checked first.
        if pushes.byteCount >= Self.earlyWriteBytes,
            shared.unreadBytes.isExceeded
        {
            shared.outputOverflows.add()
            return abandonListener()
        }
        if pending.isEmpty, listening?.heldPushes.readableBytes ?? 0 == 0 {
            pushes.write(to: &output, isRESP3: isRESP3)
            if output.readableBytes >= Self.earlyWriteBytes { writeOutputEarly() }
        } else {
            pushes.write(to: &startListening().heldPushes, isRESP3: isRESP3)
            releasePushes()
        }
        markDirty()
    }

    /// Moves held pushes to their place among the replies, if that is known by now.
    func releasePushes() {
        guard let listening, listening.heldPushes.readableBytes > 0 else { return }
        if !hasRepliesDue(before: pending.tail) {
            output.writeBuffer(&listening.heldPushes)
        } else if blocking.sequence == nil {
            stash(pushes: listening.heldPushes)
        } else {
            return
        }
        listening.heldPushes = ByteBuffer()
    }

    /// Whether a command before this number is unanswered, apart from a blocked one.
    func hasRepliesDue(before sequence: UInt64) -> Bool { pending.head < min(sequence, blocking.sequence ?? .max) }

    private func stash(pushes: ByteBuffer) {
        let offset = pending.stash.writerIndex
        pending.stash.writeImmutableBuffer(pushes)
        let last = pending.tail - 1
        // Joining the last reply keeps a flood of pushes from taking one slot each.
        if pending[last].isDone, pending[last].stashOffset + pending[last].stashCount == offset {
            pending[last].stashCount += pushes.readableBytes
        } else {
            let slot = PendingReply(shape: .custom, access: .none, isRESP3: isRESP3, command: 0, startedAt: 0)
            pending.stashed(pending.append(slot), from: offset)
        }
    }

    /// Whether the client keeps up; if not, it is disconnected.
    private var hasRoomForPush: Bool {
        let limit = shared.settings.pushBytesMax
        let buffered = output.readableBytes + (listening?.heldPushes.readableBytes ?? 0)
        guard unreadBytes + buffered + pending.stash.readableBytes > limit else { return true }
        // The count of unread bytes falls only when the socket has taken nearly all of them.
        if let waiting = try? channel?.syncOptions?.getOption(.bufferedWritableBytes), waiting < unreadBytes {
            shared.unreadBytes.remove(unreadBytes - waiting)
            unreadBytes = waiting
            charges?.noteUnread(bytes: waiting)
        }
        guard unreadBytes + buffered + pending.stash.readableBytes > limit else { return true }
        shared.messages.slowSubscribers.add()
        shared.logger.warning(
            "client disconnected: it left more than \(limit) bytes of messages unread",
            metadata: .keys([.client: "\(info.id)", .address: info.remoteAddress])
        )
        abandonListener()
        return false
    }
}

extension ByteBuffer {
    /// The head of an array that RESP3 marks as a push.
    mutating func writePushHead(_ count: Int, isRESP3: Bool) {
        let start = writerIndex
        writeArrayHead(count)
        if isRESP3 { setInteger(UInt8(ascii: ">"), at: start) }
    }
}
