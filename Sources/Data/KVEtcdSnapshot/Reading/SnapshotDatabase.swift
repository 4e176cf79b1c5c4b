import KVDigest

/// The bbolt database in a snapshot file, after its kind, length and hash have been checked.
struct SnapshotDatabase: Sendable {
    private static let hashedChunkBytes = 1 << 20
    private static let packings: [(offset: Int, magic: [UInt8], format: String, command: String)] = [
        (0, [0x1f, 0x8b], "gzip", "gunzip"), (0, [0x28, 0xb5, 0x2f, 0xfd], "zstd", "unzstd"),
        (0, [0xfd, 0x37, 0x7a, 0x58, 0x5a], "xz", "unxz"), (0, Array("BZh".utf8), "bzip2", "bunzip2"),
        (0, [0x04, 0x22, 0x4d, 0x18], "lz4", "unlz4"), (0, [0x50, 0x4b, 3, 4], "ZIP", "unzip"),
        (257, Array("ustar".utf8), "tar", "tar -xf"),
    ]

    let hasHash: Bool
    private let file: SnapshotFile
    /// The valid meta pages.
    private let metas: [BoltMeta]
    private let meta: BoltMeta
    /// The values of the buckets that kv reads.
    private var buckets: [String: [UInt8]] = [:]

    /// Reads the whole file if it has a hash, and reports the share that is done to `progress`.
    init(_ file: SnapshotFile, acceptsDamagedMetaPage: Bool, progress: (Double) -> Void) throws {
        (self.file, metas) = (file, try Self.metas(in: file))
        guard let newest = metas.max(by: { $0.transaction < $1.transaction }) else { throw try Self.diagnose(file) }
        meta = newest
        hasHash = file.size % EtcdSnapshotFormat.sectorBytes == EtcdSnapshotFormat.hashBytes
        try checkLength()
        if hasHash { try checkHash(progress) }
        guard metas.count == 2 || acceptsDamagedMetaPage else { throw EtcdSnapshotError.damagedMetaPage }
        let wanted = [EtcdSnapshotFormat.changesBucket, EtcdSnapshotFormat.leasesBucket, EtcdSnapshotFormat.metaBucket]
        var list = try BoltCursor(file, meta)
        while let element = try list.next() {
            guard element.isBucket else { throw EtcdSnapshotError.damaged("its list of buckets has a plain value") }
            for name in wanted where element.key.elementsEqual(name.utf8) { buckets[name] = Array(element.value) }
        }
    }

    func cursor(in bucket: String) throws -> BoltCursor {
        guard let value = buckets[bucket] else {
            throw EtcdSnapshotError.foreign("a bbolt database without etcd's bucket '\(bucket)'")
        }
        return try BoltCursor(file, meta, bucket: value)
    }

    /// Throws if a running etcd has committed a transaction to the file, and so may have overwritten pages.
    func checkIsUnchanged() throws { if try Self.metas(in: file) != metas { throw EtcdSnapshotError.changed } }

    private static func metas(in file: SnapshotFile) throws -> [BoltMeta] {
        func meta(at offset: Int) throws -> BoltMeta? {
            let bytes = try file.bytes(at: offset, count: BoltMeta.byteCount)
            return try? BoltMeta(bytes)
        }
        let first = try meta(at: 0)
        // Without the first meta page, the place of the second is unknown.
        for size in first.map({ [$0.pageBytes] }) ?? BoltFormat.pageSizes {
            if let second = try meta(at: size), second.pageBytes == size { return [first, second].compactMap(\.self) }
        }
        return first.map { [$0] } ?? []
    }

    /// Explains a file without a valid meta page.
    private static func diagnose(_ file: SnapshotFile) throws -> EtcdSnapshotError {
        let head = try file.bytes(at: 0, count: 512)
        guard !head.isEmpty else { return .empty }
        if let packing = packings.first(where: { head.dropFirst($0.offset).starts(with: $0.magic) }) {
            return .packed(format: packing.format, command: packing.command)
        }
        var header: [UInt8] = []
        header.appendPageHeader(id: 0, .meta)
        do throws(BoltMeta.Fault) { _ = try BoltMeta(head) } catch {
            return switch error {
            case .noMagic where head.count < BoltMeta.byteCount && head.starts(with: header):
                .truncated(size: file.size, expected: 2 * BoltFormat.pageSizes[0])
            case .noMagic: .foreign("not an etcd snapshot, because it does not start like a bbolt database")
            case .bigEndian: .unsupported("comes from a big-endian host")
            case .damaged: .damaged("neither of its meta pages matches its checksum")
            case .version(let version): .unsupported("has version \(version) of bbolt's format")
            case .pageSize(let size): .unsupported("has pages of \(size) bytes")
            }
        }
        return .changed
    }

    private func checkLength() throws {
        let (expected, overflows) = Int(clamping: meta.pageCount).multipliedReportingOverflow(by: meta.pageBytes)
        guard !overflows else { throw EtcdSnapshotError.damaged("it claims to have \(meta.pageCount) pages") }
        let rest = file.size % EtcdSnapshotFormat.sectorBytes
        guard file.size >= expected else { throw EtcdSnapshotError.truncated(size: file.size, expected: expected) }
        if rest == 0 || hasHash { return }
        guard file.size - expected >= EtcdSnapshotFormat.hashBytes else {
            throw EtcdSnapshotError.truncated(size: file.size, expected: expected + EtcdSnapshotFormat.hashBytes)
        }
        throw EtcdSnapshotError.damaged("it ends with \(rest) bytes that are neither a page nor a hash")
    }

    private func checkHash(_ progress: (Double) -> Void) throws {
        var digest = SHA256Stream()
        let end = file.size - EtcdSnapshotFormat.hashBytes
        for offset in stride(from: 0, to: end, by: Self.hashedChunkBytes) {
            digest.add(try file.bytes(at: offset, count: min(Self.hashedChunkBytes, end - offset)))
            progress(Double(offset) / Double(end))
        }
        guard try digest.finish() == file.bytes(at: end, count: EtcdSnapshotFormat.hashBytes) else {
            throw EtcdSnapshotError.wrongHash
        }
    }
}
