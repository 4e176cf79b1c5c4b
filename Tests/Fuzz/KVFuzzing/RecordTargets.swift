import KVBase
import KVController
import KVRequests
import KVService

@testable import KVReplication
@testable import KVShard
@testable import KVStorage

/// Payloads of records, entries, rows and messages; the first byte selects the decoder.
enum RecordTargets {
    static let all = [FuzzTarget(name: "records", seeds: RecordSeeds.all) { read($0) }]

    static func read(_ bytes: UnsafeRawBufferPointer) {
        guard let first = bytes.first else { return }
        let rest = UnsafeRawBufferPointer(rebasing: bytes[1...])
        if first == AccessFormat.commandNumber { return readAccess(bytes, rest) }
        switch first % 13 {
        case 0: consume(try? Request(rest))
        case 1: readEntry(rest)
        case 2:
            var batch = RequestBatch()
            _ = try? ProxyFormat.decodeRequests(rest, into: &batch)
            consume(batch.items.count)
        case 3: try? ProxyFormat.decodeReplies(rest) { consume($0 &+ $1.version &+ ($2?.index ?? 0)) }
        case 4:
            consume(try? GroupMembership(decoding: Array(rest)))
            consume(try? GroupMembership.Context(decoding: Array(rest)))
            if let state = try? GroupManifestState(rest) {
                let again = try? state.encoded.withUnsafeBytes { try GroupManifestState($0) }
                require(again == state, "a group's state does not come back")
            }
        case 5: consume(try? TabletMark(decoding: rest))
        case 6: consume((try? StagedBatch(validating: rest))?.count)
        case 7:
            var state = RecordSeeds.placedState
            consume(try? state.apply(ControllerCommand(rest)))
        case 8:
            consume(try? ControllerState(rest))
            var state = ControllerState()
            consume(try? state.takeShards(rest))
            state = RecordSeeds.placedState
            consume(try? state.takePlacement(rest))
            consume(try? state.takeZones(rest))
            readSplits(rest)
        case 9:
            var reader = ByteReader(rest)
            consume(try? ShardMap(&reader))
        case 10: consume(try? NodeIdentity(parsing: Array(rest)))
        case 11: consume(try? SnapshotManifest(decoding: Array(rest)))
        default: consume(try? StoredValue(rest).isExpired(at: 9))
        }
    }

    /// Decodes group 0's row of splits, which must round-trip, and finishes its planned split.
    private static func readSplits(_ row: UnsafeRawBufferPointer) {
        var (state, again) = (RecordSeeds.placedState, RecordSeeds.placedState)
        guard (try? state.takeSplits(row)) != nil else { return }
        try? state.rows.first { $0.row == .splits }?.bytes.withUnsafeBytes { try again.takeSplits($0) }
        require(again == state, "the splits do not round-trip")
        guard let split = state.plannedSplit else { return }
        require(state.apply(.shardSplit(cut: split.cut)) == .applied, "the planned split cannot finish")
    }

    /// Decodes the input as an `AccessCommand` and as an `AccessState`; both must round-trip.
    private static func readAccess(_ bytes: UnsafeRawBufferPointer, _ rest: UnsafeRawBufferPointer) {
        if let command = try? AccessCommand(bytes) {
            let again = try? command.encoded.withUnsafeBytes { try AccessCommand($0) }
            require(again == command, "a command about users does not come back")
        }
        if let state = try? AccessState(rest) {
            let again = try? state.encoded.withUnsafeBytes { try AccessState($0) }
            require(again == state, "the users do not come back")
        }
    }

    private static func readEntry(_ bytes: UnsafeRawBufferPointer) {
        var reader = EntryReader(bytes)
        while let command = try? reader.next() { consume(command.request(in: bytes).count) }
    }
}
