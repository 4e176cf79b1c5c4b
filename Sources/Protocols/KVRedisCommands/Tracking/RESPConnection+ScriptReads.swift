import KVAccess
import KVBase
import NIOCore

// A script's keys are known only when it has ended. A key that has changed since the script began is then invalidated
// behind the reply, and the other keys are remembered.

extension RESPConnection {
    /// Returns the reply in a script's answer, and tracks the keys that the script has read.
    func reply(in answer: [UInt8], to order: ScriptOrder) -> [UInt8] {
        guard let mark = order.trackingMark else { return answer }
        guard let (reads, reply) = try? ScriptReads.split(answer) else {
            return Array("-ERR internal: the leader's answer to the script cannot be decoded\r\n".utf8)
        }
        // Deferred, because the reply may be in the middle of being written.
        loop.eventLoop.execute { [self] in track(reads ?? ScriptReads(order.keys), since: mark) }
        return reply
    }

    private func track(_ reads: ScriptReads, since mark: UInt64) {
        guard let tracker = listening?.tracker else { return }
        guard reads.isComplete else { return send([.all], of: tracker) }
        var changed: [Invalidation] = []
        for key in reads.keys where key.withUnsafeBytes(isTrackable) {
            if station.tracked.recent.mayHaveChanged(key, since: mark) {
                changed.append(.keys([key]))
            } else {
                station.tracked.remember(key, for: tracker)
            }
        }
        if !changed.isEmpty { send(changed, of: tracker) }
    }

    /// For NOLOOP, notes that a script at this node is about to set these stored keys.
    func trackWrites(to keys: [[UInt8]]) {
        guard let tracker = listening?.tracker, tracker.options.skipsOwnWrites else { return }
        for key in keys { station.tracked.expect(1, for: Array(Database.name(of: key)), from: tracker) }
    }

    /// The keys that a command reads; a command that can write reads none, as in Redis.
    func keysRead(by index: Int, _ arguments: Arguments) -> [[UInt8]] {
        let command = shared.table.commands[index]
        guard command.flags.contains(.readOnly), !command.flags.contains(.transaction),
            let positions = try? keyIndices(command, arguments)
        else { return [] }
        return positions.map { Array(arguments[$0]) }
    }

    func isTrackable(_ key: UnsafeRawBufferPointer) -> Bool {
        key.count <= shared.limits.keyBytesMax && service.mayRead(key)
    }
}
