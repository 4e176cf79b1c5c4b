import KVBase
import KVService

/// A client's EVAL request.
struct ScriptOrder: Sendable {
    let script: CachedScript
    let keys: [[UInt8]]
    let arguments: [[UInt8]]
    /// EVAL_RO.
    let isReadOnly: Bool
}

// A script on its way to the leader; it is never stored. docs/formats/collections.md
//
//   u8 flags · digest · source · user · varint credential version · varint key count · repeated: key or argument
//   flags   1 read-only · 2 RESP3
//
// Each text has a varint length before it.

/// A script with everything that the leader needs to run it as its client would.
struct ScriptProgram {
    private static let readOnly: UInt8 = 1
    private static let resp3: UInt8 = 2

    let order: ScriptOrder
    let isRESP3: Bool
    /// Nil if nobody is asked who they are.
    let user: Principal?

    init(_ order: ScriptOrder, isRESP3: Bool, user: Principal?) {
        self.order = order
        self.isRESP3 = isRESP3
        self.user = user
    }

    /// Decodes a program, and compiles its script unless the cache has it.
    ///
    /// - Throws: a `DecodingError`, or the `RESPError` of a script that does not compile.
    init(_ bytes: UnsafeRawBufferPointer, _ cache: ScriptCache) throws {
        var reader = ByteReader(bytes)
        let flags = try reader.readByte()
        let digest = String(decoding: try reader.readLengthPrefixed(), as: UTF8.self)
        let source = try reader.readLengthPrefixed()
        let name = String(decoding: try reader.readLengthPrefixed(), as: UTF8.self)
        let credentialVersion = try reader.readVarint()
        let keyCount = Int(clamping: try reader.readVarint())
        var words: [[UInt8]] = []
        while !reader.isAtEnd { words.append(Array(try reader.readLengthPrefixed())) }
        order = ScriptOrder(
            script: try cache.find(digest) ?? cache.compile(Array(source)),
            keys: Array(words.prefix(keyCount)),
            arguments: Array(words.dropFirst(keyCount)),
            isReadOnly: flags & Self.readOnly != 0
        )
        isRESP3 = flags & Self.resp3 != 0
        user = name.isEmpty ? nil : Principal(name, credentialVersion: credentialVersion)
    }

    var encoded: [UInt8] {
        var bytes = [(order.isReadOnly ? Self.readOnly : 0) | (isRESP3 ? Self.resp3 : 0)]
        bytes.append(lengthPrefixed: Array(order.script.digest.utf8))
        bytes.append(lengthPrefixed: order.script.source)
        bytes.append(lengthPrefixed: Array((user?.name ?? "").utf8))
        bytes.append(varint: user?.credentialVersion ?? 0)
        bytes.append(varint: UInt64(order.keys.count))
        for word in order.keys + order.arguments { bytes.append(lengthPrefixed: word) }
        return bytes
    }
}
