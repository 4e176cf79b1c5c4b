import KVBase
import KVRequests

// Redis's format for snapshots (RDB) and for DUMP. docs/use/import.md says which parts are supported.
//
//   file      header · records · 0xff · u64 CRC-64 (from version 5; 0 if not computed)
//   header    "REDIS" · 4 digits of version, or "VALKEY" · 3 digits
//   record    opcode and its fields, or: value type · string key · value
//   payload   [key metadata] · value type · value · u16 version · u64 CRC-64
//   length    00 + 6 bits, 01 + 14 bits, 0x80 + u32, 0x81 + u64, all big-endian
//   string    length · bytes, or 0xc0 + i8, 0xc1 + i16, 0xc2 + i32, or 0xc3 · packed length · length · LZF

package enum RDBFormat {
    /// The length of the signature and the version.
    package static let headerBytes = 9
    /// The maximum size in bytes of a key or an element that the reader loads into memory.
    package static let elementBytesMax = Limits.valueBytesMax
    /// A field of BITFIELD may end eight bytes after the highest offset.
    package static let stringBytesMax = Limits.stringBytesMax + 8
    /// The maximum number of elements in one part of a value.
    package static let partElementsMax = 5_000
    /// The maximum size in bytes of one part of a value; a part with a single element may be larger.
    package static let partBytesMax = 1 << 20

    static let signatures = [Array("REDIS".utf8), Array("VALKEY".utf8)]
    static let digits = UInt8(ascii: "0")...UInt8(ascii: "9")
    static let firstVersionWithChecksum = 5
    /// The RDB format version used by Redis 2.6, the release that introduced DUMP.
    static let firstVersionWithDump: UInt16 = 6
    static let firstVersionWithFieldExpiry: UInt16 = 12
    /// A version that Redis and Valkey refuse, for payloads that could crash some of their releases.
    static let versionOnlyForKV: UInt16 = 79
    static let payloadFooterBytes = 10
    /// The maximum expiry time of a hash field, in milliseconds since 1970.
    static let fieldExpiryMax: UInt64 = (1 << 48) - 1
    /// The maximum expiry time that HPEXPIREAT accepts in Redis and kv.
    ///
    /// This time falls in the year 4199. Valkey has no such limit.
    static let settableFieldExpiryMax: Int64 = (1 << 46) - 1

    /// Whether `head` is the beginning of an RDB file; nil if more bytes are needed to tell.
    package static func isHeader(_ head: [UInt8]) -> Bool? {
        guard let signature = signatures.first(where: { zip(head, $0).allSatisfy { $0 == $1 } }),
            head.prefix(headerBytes).dropFirst(signature.count).allSatisfy(digits.contains)
        else { return false }
        return head.count >= headerBytes ? true : nil
    }
}

/// The version of a file or a payload.
///
/// A new version adds types and opcodes but never changes the old ones, so no version is too new to read. After version
/// 11, however, Redis and Valkey use the same new numbers for different things.
package struct RDBVersion: Equatable, Sendable {
    let number: Int

    var isValkey: Bool { number >= 80 }
}

/// The first byte of an RDB record, for all records other than keys.
enum RDBOpcode: UInt8 {
    /// In Redis, the data that modules attach to the next key. In Valkey, slots that are moving to the server.
    case keyMetadataOrSlotImport = 243
    case slotSizes = 244
    case functions = 245
    case draftFunction = 246
    case moduleData = 247
    case idleTime = 248
    case frequency = 249
    case property = 250
    case databaseSizes = 251
    case expiryInMilliseconds = 252
    case expiryInSeconds = 253
    case database = 254
    case end = 255
}

/// The type of a value together with its encoding.
///
/// Only release candidates of Redis wrote the `draft` types.
enum RDBValueType: Int {
    case string = 0
    case list = 1
    case set = 2
    case sortedSetWithTextScores = 3
    case hash = 4
    case sortedSet = 5
    case draftModule = 6
    case module = 7
    case hashZipmap = 9
    case listZiplist = 10
    case intset = 11
    case sortedSetZiplist = 12
    case hashZiplist = 13
    case quicklist = 14
    case stream = 15
    case hashListpack = 16
    case sortedSetListpack = 17
    case quicklist2 = 18
    case stream2 = 19
    case setListpack = 20
    case stream3 = 21
    case draftExpiringHash = 22
    case draftExpiringHashListpack = 23
    case expiringHash = 24
    case expiringHashListpack = 25
    case stream4 = 26
    case stream5 = 27
    case array = 28
    /// Types that only Valkey has use their type byte plus 1,000 as the raw value.
    case valkeyExpiringHash = 1_022

    init?(_ byte: UInt8, in version: RDBVersion) {
        self.init(rawValue: Int(byte) + (version.isValkey && byte > Self.stream3.byte ? 1_000 : 0))
    }

    var byte: UInt8 { UInt8(rawValue % 1_000) }

    /// The type of the value; nil if kv does not support the type.
    var type: ValueType? {
        switch self {
        case .string: .string
        case .list, .listZiplist, .quicklist, .quicklist2: .list
        case .set, .intset, .setListpack: .set
        case .sortedSetWithTextScores, .sortedSet, .sortedSetZiplist, .sortedSetListpack: .sortedSet
        case .hash, .hashZipmap, .hashZiplist, .hashListpack, .draftExpiringHash, .draftExpiringHashListpack,
            .expiringHash, .expiringHashListpack, .valkeyExpiringHash:
            .hash
        case .stream, .stream2, .stream3, .stream4, .stream5: .stream
        case .draftModule, .module, .array: nil
        }
    }
}

/// A score in text form starts with a length byte.
///
/// These lengths are reserved for special values.
enum RDBTextScore {
    static let notANumber: UInt8 = 253
    static let infinity: UInt8 = 254
    static let negativeInfinity: UInt8 = 255
}
