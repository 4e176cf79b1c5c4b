package import KVBase

// The encoding of a request (docs/formats/request.md). A protocol server encodes it once. It is proxied and logged
// unchanged, and decoded when it is applied.
//
//   u8 operation · u8 flags · u16 slot · varint key length · key · fields of the operation [· StringRules]
//
//   get, head    –
//   put          condition · expiry · varint value length · value
//   delete       condition
//   expire       expiry · u8 rule
//   increment    i64 amount
//   append       varint length · bytes
//   set range    varint offset · varint length · bytes
//   add decimal  varint length · a decimal number as text
//   rename       u8 how · varint length · destination key
//   check        condition             only inside a transaction
//   collection read, collection write   see CollectionRequest
//   read on      i64 number            the next part of a long reply; the key is empty
//   program      bytes                 for the leader's ProgramRunner; never logged
//   clear        –                     all keys of the slot's shard;
//                                      the key is empty, as in all that follow but the sweeps
//   transaction  repeated: varint length · request, all of the same slot, each with a number up to 24, or 26
//   in session   u64 session · varint sequence · varint lowest outstanding · request (one of the writes above)
//   once         varint length · token · varint milliseconds to keep · request (likewise)
//   open session u64 session · varint milliseconds
//   keep session u64 session
//   end session  u64 session
//   across       request               a rename, a command on collections or a transaction
//                                      with keys of several slots; never logged
//   claim        u64 client · varint sequence · request (a collection write, or across)
//   settle       u64 client · varint sequence · reply
//   clear databases   u16 one bit for each database
//   coordinated  request               a program, across, claim or sequence over several groups; slot 0; never logged
//   round        see RoundCommand      a step of a round of transactions across groups; only nodes send it
//   etcd read, etcd write   u8 needs no room · EtcdCommand
//   sequence     repeated: varint length · request     jobs that run in order, but not atomically; never logged
//   advance time –                     internal: only a group's leader may issue this and the following operations
//   sweep        varint version
//   sweep record –                     the key is the record's row key without its first byte
//   shard order  u8 kind · fields      internal: a step of a shard move (ShardOrder); the command has the order's epoch
//   collect      u64 id · u8 whole · repeated: u8 part · varint number     internal: removes pages that no key names
//   rows         see LoggedRows        internal: the changes that a command over several slots made to one slot
//   history      see HistoryOrder      internal: starts, trims or stops the shard's history of changes
//   run parts    see LoggedParts       internal: runs the commands that earlier entries have stored in parts
//   allowance    varint bytes · varint read bytes     internal: raises the limits of all commands of its entry
//   evict        varint version (0: any) · u8 needs an expiry     internal: it has a key, like a sweep
//
//   kind         0 freeze · 1 resume, then varint since epoch · 2 release, then varint group ·
//                3 adopt, then varint group · varint revision · u64 chained hash
//
//   how          bits: 1 the source stays (a copy) · 2 only if the destination is absent
//   condition    u8 0 none · 1 absent · 2 present · 3 version, then varint version
//   expiry       u8 0 none · 1 keep · 2 in, then varint milliseconds · 3 at, then varint milliseconds since 1970

/// The operation, the flags and the slot, which come before a request's key.
enum RequestHeader {
    static var byteCount: Int { 4 }

    @inline(__always)
    static func store(
        _ operation: Operation,
        _ flags: RequestFlags,
        _ slot: Slot,
        in bytes: UnsafeMutableRawBufferPointer
    ) {
        (bytes[0], bytes[1]) = (operation.rawValue, flags.rawValue)
        bytes.storeBytes(of: slot.rawValue.littleEndian, toByteOffset: 2, as: UInt16.self)
    }
}

/// The kind of a request.
///
/// The raw values are part of the log and wire formats.
package enum Operation: UInt8, Sendable, CaseIterable {
    /// Reads value, version and expiry.
    case get = 1
    /// Reads length, version and expiry.
    case head = 2
    /// Runs a command that reads collections or bits.
    case collectionRead = 3
    /// Reads the next part of a long reply.
    case readOn = 4
    /// Runs a command that reads the etcd keyspace of the slot.
    case etcdRead = 5
    case put = 16
    /// Removes a key.
    case delete = 17
    /// Sets or removes an expiry.
    case expire = 18
    /// Increments an integer that is stored as decimal text.
    case increment = 19
    /// Adds bytes at the end of a value.
    case append = 20
    /// Writes bytes into the middle of a value.
    case setRange = 21
    /// Increments a stored number by an amount that may have a fractional part.
    case addDecimal = 22
    /// Moves or copies a value to another key of the same slot.
    case rename = 23
    /// A precondition of the enclosing transaction; invalid elsewhere.
    case check = 24
    /// Removes all keys of a shard.
    case clear = 25
    /// Runs a command that changes collections or bits.
    case collectionWrite = 26
    /// Runs a program, such as a script, on the leader, which logs the writes as a transaction.
    case program = 27
    /// Several requests that take effect atomically.
    case transaction = 32
    /// A write that is deduplicated by its sequence number in a session.
    case inSession = 33
    /// A write that is deduplicated by an idempotency token.
    case once = 34
    /// Makes a session known to a shard.
    case openSession = 35
    /// Keeps a session from expiring.
    case keepSession = 36
    case endSession = 37
    /// Runs a multi-slot request on the leader, which logs the resulting changes for each slot.
    case across = 38
    /// Takes an element for a blocked client, at most once.
    case claim = 39
    /// Returns the outcome of a claim, and cancels the claim if it has not taken an element yet.
    case settle = 40
    /// Removes all keys of some databases from a shard.
    case clearDatabases = 41
    /// Runs a request at the coordinator, which can use the keys of all groups.
    case coordinated = 42
    /// A step of one of the coordinator's rounds, such as locking slots.
    case round = 43
    /// Runs a command that changes the etcd keyspace of the slot.
    case etcdWrite = 44
    /// Runs the requests of a pipeline in order on the leader, which logs their writes as one entry.
    case sequence = 45
    /// Internal: only logs the leader's time, so that reads can treat keys as expired up to that time.
    case advanceTime = 64
    /// Internal: removes a key that has the given version and is expired at the entry's time.
    case sweep = 65
    /// Internal: removes a session or a token's record that has expired at the entry's time.
    case sweepRecord = 66
    /// Internal: freezes, resumes, releases or adopts the shard.
    case shardOrder = 67
    /// Internal: removes the rows of a collection that no key refers to any more.
    case collect = 68
    /// Internal: stores rows that the leader has computed.
    case rows = 69
    /// Internal: starts, trims or stops the shard's history of changes.
    case history = 70
    /// Internal: runs the commands that earlier entries have stored in parts.
    case runParts = 71
    /// Internal: raises the size limits for all commands in the same entry, using the leader's settings.
    case allowance = 72
    /// Internal: removes a key to keep a cache within its limit.
    case evict = 73

    /// Whether the operation goes through the log.
    package var isWrite: Bool { rawValue >= 16 }

    /// Whether only a group's leader may issue the operation; it is refused from protocol servers and peers.
    package var isInternal: Bool { rawValue >= 64 }

    /// Whether applying the operation takes more than a single `Decision` about one key.
    package var isCompound: Bool { rawValue >= 23 && rawValue < 64 || rawValue == 66 || (68...72).contains(rawValue) }

    /// Whether the request's key is empty, so that it is routed by its slot alone.
    var isKeyless: Bool {
        self == .readOn || self == .etcdRead || self == .clear || (isCompound && rawValue >= Self.transaction.rawValue)
    }
}

/// Bits of a request's second byte.
package struct RequestFlags: OptionSet, Sendable {
    package let rawValue: UInt8
    package init(rawValue: UInt8) { self.rawValue = rawValue }
    /// The reply to a put or delete carries the previous value.
    package static let returnPrevious = RequestFlags(rawValue: 1)
    /// Deletes without reading the key first; the caller does not learn whether it existed.
    package static let blind = RequestFlags(rawValue: 2)
    /// Rolls back the whole transaction if one of its requests fails or has a false condition.
    package static let allOrNothing = RequestFlags(rawValue: 4)
    /// The leader tries this `inSession` request in its executor before it logs the request.
    ///
    /// The flag has no effect in the log.
    package static let triedFirst = RequestFlags(rawValue: 2)
    /// The coordinator may decline this `sequence`, because its jobs have a better path than to come back one by one.
    package static let optional = RequestFlags(rawValue: 2)
    /// In this `across` request, only the first call of each script has the source.
    package static let sharesSources = RequestFlags(rawValue: 2)
    /// If the key of this `head` is absent, the reply's version is an `Absence`; older releases ignore the flag.
    package static let watches = RequestFlags(rawValue: 2)
    /// The request ends with `StringRules`, and may store its string in pages.
    package static let paged = RequestFlags(rawValue: 8)
    /// The request's value is an `UploadedValue`.
    package static let uploaded = RequestFlags(rawValue: 16)
    /// The reply to a get may have the outcome `opened`.
    package static let inParts = RequestFlags(rawValue: 32)
    /// This `collectionWrite` may drop a range of elements in place, instead of copying the others.
    package static let trimsInPlace = RequestFlags(rawValue: 64)
    /// The bits that do not change a request's layout.
    static var plain: RequestFlags { RequestFlags(rawValue: 103) }
    /// All bits that this version knows; a request with any other bit is refused.
    package static let known: RequestFlags = [
        .returnPrevious, .blind, .allOrNothing, .paged, .uploaded, .inParts, .trimsInPlace,
    ]
}

package enum Condition: Equatable, Sendable {
    case none
    /// The key must be absent (NX, `If-None-Match: *`).
    case absent
    /// The key must be present (XX, `must_exist`).
    case present
    /// The key must have this version (`If-Match`).
    case version(UInt64)
}

package enum Expiry: Equatable, Sendable {
    /// Never expires.
    case none
    /// Keeps the current expiry.
    case keep
    /// The key expires this many milliseconds after the log entry's time.
    case after(milliseconds: UInt64)
    /// At this time, in milliseconds since 1970.
    ///
    /// A time in the past removes the key.
    case at(milliseconds: UInt64)
}

/// The condition under which an `expire` applies (Redis 7's NX, XX, GT, LT).
///
/// The raw values are part of the log and wire formats.
package enum ExpireRule: UInt8, Sendable {
    case always = 0
    /// Sets the expiry only if the key does not have one yet.
    case ifNone = 1
    /// Changes the expiry only if the key already has one.
    case ifSome = 2
    /// Changes the expiry only if the new expiry is later than the current one.
    ///
    /// A key without an expiry is treated as expiring infinitely late.
    case ifLater = 3
    /// Changes the expiry only if the new expiry is earlier than the current one.
    ///
    /// A key without an expiry is treated as expiring infinitely late.
    case ifEarlier = 4
    /// Changes the expiry only if the key already has one and the new expiry is earlier.
    case ifSomeAndEarlier = 5
}

/// A step in moving a shard between groups, decided by the controller (group 0).
///
/// The command carries the order's epoch. A tablet that has already reached this step ignores the order.
package enum ShardOrder: Equatable, Sendable {
    /// The group stops serving the shard.
    case freeze
    /// Cancels a move, so that the group serves the shard again under the epoch of this `ShardOrder`.
    ///
    /// The associated value is the epoch at which the group acquired the shard.
    case resume(since: Epoch)
    /// The given group now owns the shard, so the local data is dropped.
    case release(to: GroupID)
    /// The group takes over the shard from another group.
    ///
    /// The revision and chained hash are the values that the shard had when the other group froze it.
    case adopt(from: GroupID, revision: UInt64, chainedHash: UInt64)
    /// The shard keeps its lower half, and the upper half becomes a new shard of the same group.
    ///
    /// If a group's recovery loses a split, the group repeats the split. A repeat also unfreezes and unlocks the shard.
    case split(ShardSplit, isRepeat: Bool)
    /// Raises the revision of a shard that its group's recovery may have skipped, because the shard was moving.
    ///
    /// The associated value is the time of the recovery, in microseconds.
    case continueRevisions(from: UInt64)

    /// Whether the order has no effect on a locked shard.
    package var waitsForLocks: Bool { if case .split(_, let isRepeat) = self { !isRepeat } else { self == .freeze } }
}

package struct RenameOptions: OptionSet, Sendable {
    package let rawValue: UInt8
    package init(rawValue: UInt8) { self.rawValue = rawValue }
    /// Copies instead of moving.
    package static let keepsSource = RenameOptions(rawValue: 1)
    /// The operation takes effect only if the destination key does not exist.
    package static let onlyIfAbsent = RenameOptions(rawValue: 2)
    /// All bits that this version knows.
    package static let known: RenameOptions = [.keepsSource, .onlyIfAbsent]
}

/// Identifies a request within a session.
package struct SessionStamp: Sendable, Equatable {
    /// The integer in a retry's reply to a transaction that had already succeeded, unless it was all-or-nothing.
    package static let replayMark: Int64 = 1

    package var session: UInt64
    /// The request's number in the session; a retry reuses it.
    package var sequence: UInt64
    /// The lowest sequence number for which the client still awaits a reply.
    ///
    /// The shard may discard the results of earlier requests.
    package var lowestOutstanding: UInt64

    package init(session: UInt64, sequence: UInt64, lowestOutstanding: UInt64) {
        self.session = session
        self.sequence = sequence
        self.lowestOutstanding = lowestOutstanding
    }
}

package enum SessionLimits {
    /// The maximum number of results that a shard stores for one session.
    package static var resultsMax: Int { Limit.sessionResults.value }
    /// The maximum total size of the results that a shard stores for one session.
    package static var resultBytesMax: Int { Limit.sessionResultBytes.value }
    /// The default idle timeout of a session.
    package static let lifeMillisecondsDefault: UInt64 = 60_000
    /// The valid range for a session's idle timeout.
    package static let lifeMilliseconds: ClosedRange<UInt64> = 1_000...86_400_000
    /// The maximum length of a token, in bytes.
    package static let tokenBytesMax = 255
    /// How long an idempotency token is remembered by default.
    package static let tokenMillisecondsDefault: UInt64 = 86_400_000
    /// How many requests a transaction may have, unless the leader executor runs it.
    package static let transactionRequestsMax = 100_000
    /// The maximum size of a transaction's reply, unless an `allowance` command in the same entry raises the limit.
    package static var transactionReplyBytesMax: Int { Limit.transactionReplyBytes.value }
}
