import KVBase

// The pages of a bbolt database, version 2. Integers are little-endian. docs/formats/etcd-snapshot.md
//
//   page            u64 id · u16 kind · u16 count · u32 further pages · elements · their keys and values
//   leaf element    u32 flags · u32 distance to the key · u32 key length · u32 value length
//   branch element  u32 distance to the key · u32 key length · u64 child
//   bucket          u64 root page · u64 sequence · [leaf page, if the root page is 0]

enum BoltFormat {
    enum PageKind: UInt16 {
        case branch = 1
        case leaf = 2
        case meta = 4
        case freeList = 16
    }

    static let magic: UInt32 = 0xED0C_DAED
    static let version: UInt32 = 2
    /// The page sizes that can be read; etcd uses the size of its host's memory pages.
    static let pageSizes = (10...20).map { 1 << $0 }
    static let pageHeaderBytes = 16
    static let elementBytes = 16
    static let bucketHeaderBytes = 16
    /// Marks a leaf element whose value is a bucket.
    static let bucketFlag: UInt32 = 1
    /// Pages 0 and 1 are meta pages.
    static let metaPageCount: UInt64 = 2
    static let freeListPage: UInt64 = 2
}

extension [UInt8] {
    mutating func appendPageHeader(id: UInt64, _ kind: BoltFormat.PageKind, count: Int = 0, furtherPages: Int = 0) {
        append(littleEndian: id)
        append(littleEndian: kind.rawValue)
        append(littleEndian: UInt16(count))
        append(littleEndian: UInt32(furtherPages))
    }
}

/// The content of a meta page, which describes the database after one transaction.
struct BoltMeta: Equatable {
    /// The length of the page's header and fields.
    static let byteCount = 80

    var pageBytes: Int
    /// The root page of the bucket that lists the other buckets.
    var root: UInt64
    var pageCount: UInt64
    var transaction: UInt64 = 0

    func page(id: UInt64) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.appendPageHeader(id: id, .meta)
        for field in [BoltFormat.magic, BoltFormat.version, UInt32(pageBytes), 0] { bytes.append(littleEndian: field) }
        for field in [root, 0, BoltFormat.freeListPage, pageCount, transaction] { bytes.append(littleEndian: field) }
        bytes.append(littleEndian: Self.checksum(of: bytes[BoltFormat.pageHeaderBytes...]))
        return bytes + repeatElement(0, count: pageBytes - bytes.count)
    }

    /// FNV-1a with 64 bits.
    private static func checksum(of fields: ArraySlice<UInt8>) -> UInt64 {
        fields.reduce(0xcbf2_9ce4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 }
    }
}

extension BoltMeta {
    enum Fault: Error, Equatable {
        case noMagic, bigEndian, damaged
        case version(UInt32)
        case pageSize(UInt32)
    }

    init(_ bytes: [UInt8]) throws(Fault) {
        guard bytes.count >= Self.byteCount else { throw .noMagic }
        let (magic, version, size): (UInt32, UInt32, UInt32) = (
            bytes.number(at: 16), bytes.number(at: 20), bytes.number(at: 24)
        )
        guard magic == BoltFormat.magic else { throw magic.byteSwapped == BoltFormat.magic ? .bigEndian : .noMagic }
        guard bytes.number(at: 72) == Self.checksum(of: bytes[16..<72]) else { throw .damaged }
        guard version == BoltFormat.version else { throw .version(version) }
        guard BoltFormat.pageSizes.contains(Int(size)) else { throw .pageSize(size) }
        (pageBytes, root) = (Int(size), bytes.number(at: 32))
        (pageCount, transaction) = (bytes.number(at: 56), bytes.number(at: 64))
    }
}

extension [UInt8] {
    /// Reads a little-endian number; the caller must have checked the length.
    func number<Number: FixedWidthInteger & BitwiseCopyable>(at offset: Int) -> Number {
        precondition(offset >= 0 && offset + MemoryLayout<Number>.size <= count, "a number outside its page")
        return Number(littleEndian: withUnsafeBytes { $0.loadUnaligned(fromByteOffset: offset, as: Number.self) })
    }
}
