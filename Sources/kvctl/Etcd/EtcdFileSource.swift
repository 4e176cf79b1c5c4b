import KVEnvironment
import KVEtcd
import KVEtcdSnapshot
import KVPosix

/// Reads the keys and leases of an import from etcd's snapshot file.
actor EtcdFileSource: EtcdImportSource {
    private static let pageKeysMax = 1_000
    private static let pageBytes = 1 << 20

    nonisolated let hasHash: Bool
    private let name: String
    private let reader: EtcdSnapshotReader
    private let keyCount: Int64
    /// The TTL of each lease.
    private let leases: [Int64: Int64]
    private var keys: EtcdSnapshotReader.Keys?

    static func open(_ path: String) throws -> SnapshotFile {
        let system = PosixFileSystem()
        do {
            guard (try? system.list(path)) == nil else {
                throw CtlFailure.file("\(path) is a folder; pass a snapshot file, or member/snap/db of a stopped etcd")
            }
            let file = try system.open(path, .read)
            return SnapshotFile(size: Int(try file.size())) { offset, count in
                try [UInt8](unsafeUninitializedCapacity: count) { buffer, filled in
                    let space = UnsafeMutableRawBufferPointer(start: buffer.baseAddress, count: count)
                    filled = try file.read(into: space, at: UInt64(offset))
                }
            }
        } catch let error as FileError {
            throw CtlFailure.file("cannot \(error)")
        }
    }

    /// Reads the whole file, so that an import fails before its first write if the file is damaged or does not fit.
    init(_ file: SnapshotFile, named name: String, acceptsDamagedMetaPage: Bool) throws {
        var line = ProgressLine()
        defer { line.end() }
        let progress = { (share: Double) in line.show(share: share, "checking \(name)") }
        let checked = try Self.explainingErrors(of: name) {
            let reader = try EtcdSnapshotReader(
                file,
                acceptsDamagedMetaPage: acceptsDamagedMetaPage,
                progress: progress
            )
            var leases: [Int64: Int64] = [:]
            try reader.forEachLease { lease in
                leases[lease.id] = lease.seconds
                try Self.checkCount(ofLeases: leases.count)
            }
            let keyCount = try Self.checkKeys(of: reader, leases) { progress(Double($0) / Double(file.size)) }
            try reader.checkIsUnchanged()
            return (reader, leases, keyCount)
        }
        (self.name, hasHash) = (name, checked.0.hasHash)
        (reader, leases, keyCount) = checked
    }

    func state() throws -> (revision: Int64, keyCount: Int64) {
        try Self.explainingErrors(of: name, reader.checkIsUnchanged)
        return (reader.revision, keyCount)
    }

    func leaseIDs() -> [Int64] { leases.keys.sorted() }

    func lease(_ id: Int64) -> EtcdImportStep.Lease? { leases[id].map { .init(id: id, seconds: $0) } }

    func nextPage(at revision: Int64) throws -> EtcdImportPage {
        try Self.explainingErrors(of: name) {
            if keys == nil { keys = try reader.keys() }
            var (page, bytes): ([EtcdImportStep.Key], Int) = ([], 0)
            while page.count < Self.pageKeysMax, bytes < Self.pageBytes {
                guard let key = try keys?.next() else {
                    return EtcdImportPage(keys: page, isLast: true, latestRevision: revision)
                }
                page.append(key)
                bytes += key.byteCount
            }
            return EtcdImportPage(keys: page, isLast: false, latestRevision: revision)
        }
    }

    /// Checks the present keys against the limits of a keyspace, and counts them.
    private static func checkKeys(
        of reader: EtcdSnapshotReader,
        _ leases: [Int64: Int64],
        progress: (_ readBytes: Int) -> Void
    ) throws -> Int64 {
        var (keys, count, leaseCount) = (try reader.keys(), Int64(0), leases.count)
        var loads: [Int64: (keys: Int, bytes: Int)] = [:]
        while let key = try keys.next() {
            try key.checkSize()
            count += 1
            if count.isMultiple(of: 1_024) { progress(keys.readBytes) }
            let id = key.put.lease
            guard id != 0 else { continue }
            if loads[id] == nil, leases[id] == nil { leaseCount += 1 }
            try checkCount(ofLeases: leaseCount)
            let load = loads[id].map { ($0.keys + 1, $0.bytes + key.put.key.count) } ?? (1, key.put.key.count)
            loads[id] = load
            guard load.0 <= EtcdLimits.changesMax, load.1 <= EtcdLimits.leaseKeyBytesMax else {
                throw tooLarge(
                    "the lease \(String(id, radix: 16)) has too many keys: a lease can have \(EtcdLimits.changesMax),"
                        + " whose names can take \(EtcdLimits.leaseKeyBytesMax >> 20) MiB"
                )
            }
        }
        return count
    }

    private static func checkCount(ofLeases count: Int) throws {
        if count > EtcdLimits.leasesMax { throw tooLarge("the file has more than \(EtcdLimits.leasesMax) leases") }
    }

    private static func tooLarge(_ cause: String) -> CtlFailure {
        CtlFailure(.error, "too_large", "\(cause); change that at the source, and save another snapshot")
    }

    private static func explainingErrors<Value>(of name: String, _ body: () throws -> Value) throws -> Value {
        do {
            return try body()
        } catch let error as EtcdSnapshotError {
            switch error {
            case .truncated, .wrongHash, .damaged, .damagedMetaPage: throw CtlFailure.corruption("\(name) \(error)")
            case .empty, .packed, .foreign, .unsupported, .changed: throw CtlFailure.file("\(name) \(error)")
            }
        } catch let error as FileError {
            throw CtlFailure.file("cannot \(error)")
        }
    }
}
