import KVBase
import KVRequests

/// Why a script's run was interrupted.
enum ScriptInterruption: Error, Equatable {
    /// The script has declared no keys, and must move to the leader of this one.
    case needsLeader([UInt8])
    /// A Redis Cluster client has accessed keys in more than one slot, while a node runs an older release.
    case crossSlot
    /// The script lists keys, and must be sent again with its `ListingScope`.
    case needsScope
    /// The run is undone, because it was killed, or the key is locked, is in a moving shard or belongs to another group.
    case undone(ServiceError)
}

extension Reply {
    /// The size with which the reply counts toward a script's limits.
    var bytesInScript: Int { (value?.count ?? 0) + 13 }
}

/// The interface through which a running script reads and writes keys.
protocol ScriptKeys {
    /// The script's clock, which does not advance during a run.
    var time: UInt64 { get }
    /// The number of bytes read and written so far, which counts toward the script's limits.
    var handledBytes: Int { get }
    /// Executes an encoded request, and passes its reply to `body`.
    ///
    /// - Throws: a `ScriptInterruption`, or a `DecodingError` if the bytes are not a request.
    mutating func serve(_ request: UnsafeRawBufferPointer, _ body: (borrowing Reply) -> Void) throws
    /// Like `serve`, for a command that has not been encoded.
    mutating func serve(call: CollectionCall, _ body: (borrowing Reply) -> Void) throws
    /// The slots that a new listing covers; nil means all slots.
    func listedSlots(forScan isScan: Bool) throws(ScriptInterruption) -> SlotSet?
    /// Visits the stored keys in a range in ascending order, until `body` returns false.
    ///
    /// The type is nil if the script's user may not read the key.
    ///
    /// - Throws: a `ScriptInterruption` or a `RESPError`.
    mutating func visitKeys(in range: KeyRange, slots: SlotSet?, _ body: (_ key: [UInt8], ValueType?) -> Bool) throws
    /// Counts the keys of a database, or of all databases.
    ///
    /// - Throws: a `ScriptInterruption` or a `RESPError`.
    func countKeys(of database: Database?, slots: SlotSet?) throws -> KeyCensus
}

/// Stands in for the keys of a script that declares none, while it runs at its client's node.
///
/// The script's first access to a key ends the run, and names the key whose leader must run it.
struct NoKeys: ScriptKeys {
    let time: UInt64
    var handledBytes: Int { 0 }

    func serve(_ bytes: UnsafeRawBufferPointer, _ body: (borrowing Reply) -> Void) throws {
        var request = try Request(bytes, from: .logged)
        if case .transaction(let inner) = request.body {
            request = try Request.requests(ofTransaction: inner).first ?? request
        }
        throw ScriptInterruption.needsLeader(Array(request.key))
    }

    func serve(call: CollectionCall, _ body: (borrowing Reply) -> Void) throws {
        throw ScriptInterruption.needsLeader(Array(call.key))
    }

    /// The listing moves the script to the leader anyway.
    func listedSlots(forScan isScan: Bool) -> SlotSet? { nil }

    func visitKeys(in range: KeyRange, slots: SlotSet?, _ body: (_ key: [UInt8], ValueType?) -> Bool) throws {
        throw ScriptInterruption.needsLeader(range.start)
    }

    func countKeys(of database: Database?, slots: SlotSet?) throws -> KeyCensus {
        throw ScriptInterruption.needsLeader([])
    }
}
