package import KVBase
import KVShard

extension Entry {
    /// Visits the commands of a data group's entry, each with its encoded request.
    /// - Throws: `damage` if the entry is malformed.
    func forEachCommand(in group: UInt32, _ body: (EntryCommand, UnsafeRawBufferPointer) -> Void) throws(BackupError) {
        guard kind == .commands else { return }
        do {
            try payload.withUnsafeBytes { payload in
                var reader = EntryReader(payload)
                while let command = try reader.next() { body(command, command.request(in: payload)) }
            }
        } catch { throw BackupError(.damage, "entry \(index) of group \(group) cannot be decoded: \(error)") }
    }

    /// The shards for which the entry has a command.
    package func shards(in group: UInt32) throws(BackupError) -> Set<UInt32> {
        var shards = Set<UInt32>()
        try forEachCommand(in: group) { command, _ in shards.insert(command.shard.rawValue) }
        return shards
    }
}
