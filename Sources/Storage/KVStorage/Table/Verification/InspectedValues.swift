package import KVEnvironment

/// Finds values in the possibly damaged value files of one directory, for the offline tools.
///
/// It does not rely on the manifest. A value's id never changes, so a file that a crash has left behind does no harm.
/// Read-only, and not thread-safe.
package final class InspectedValues {
    private struct Source {
        let path: String
        /// The origins of the file's values; nil if no part of the file is readable.
        let origins: ClosedRange<UInt64>?
    }

    private static let openCountMax = 256

    private let fileSystem: any FileSystem
    private let directory: String
    private lazy var sources = ((try? fileSystem.list(directory)) ?? []).filter(SSTableCheck.isValueFile).map {
        Source(path: directory + "/" + $0, origins: origins(in: directory + "/" + $0))
    }
    private var opened: [String: (inspector: SSTableInspector, blocks: [(bound: [UInt8], block: InspectedBlock)])] = [:]
    private var last: (path: String, offset: UInt64, entries: [InspectedEntry])?

    package init(_ fileSystem: any FileSystem, in directory: String) {
        (self.fileSystem, self.directory) = (fileSystem, directory)
    }

    func value(_ id: ValueID, of key: [UInt8], length: Int) -> Result<[UInt8], InspectionFinding> {
        let recordKey = withUnsafeBytes(of: id.rawValue.bigEndian) { Array($0) } + key
        let candidates = sources.filter { $0.origins?.contains(id.origin) == true }
        for source in candidates {
            if let value = value(of: recordKey, in: source.path), value.count == length { return .success(value) }
        }
        let path = candidates.first?.path ?? directory + "/" + SSTableFormat.name(id.origin, isValueFile: true)
        let what = fileSystem.exists(path) ? "\(id) is unreadable" : "the file with \(id) is missing or unreadable"
        return .failure(InspectionFinding(file: path, what: what, part: "value"))
    }

    private func value(of recordKey: [UInt8], in path: String) -> [UInt8]? {
        guard let (inspector, blocks) = open(path),
            case let position = blocks.partitionPoint({ compareKeys($0.bound, recordKey) >= 0 }),
            position < blocks.count, case let block = blocks[position].block
        else { return nil }
        if last?.path != path || last?.offset != block.offset {
            last = (path, block.offset, inspector.entries(of: block) ?? [])
        }
        return last?.entries.first { $0.key == recordKey }?.value
    }

    private func origins(in path: String) -> ClosedRange<UInt64>? {
        guard let (inspector, blocks) = open(path) else { return nil }
        let first =
            inspector.bounds?.smallest ?? blocks.lazy.compactMap { inspector.entries(of: $0.block) }.first?.first?.key
        let ids = [first, blocks.last?.bound].compactMap { $0?.withView { ValueID(recordKey: $0)?.origin } }
        return ids.count == 2 && ids[0] <= ids[1] ? ids[0]...ids[1] : nil
    }

    private func open(_ path: String) -> (SSTableInspector, [(bound: [UInt8], block: InspectedBlock)])? {
        if let known = opened[path] { return known }
        // The caller reports the values that it cannot find.
        guard let inspector = try? SSTableInspector(fileSystem, path: path) else { return nil }
        if opened.count == Self.openCountMax { opened = [:] }
        opened[path] = (inspector, inspector.boundedDataBlocks())
        return opened[path]
    }
}

extension SSTableInspector {
    /// The readable data blocks, each with an upper bound for its keys.
    package func boundedDataBlocks() -> [(bound: [UInt8], block: InspectedBlock)] {
        blocks.filter { $0.kind == .data }.compactMap { block in
            // If the index is damaged, read the block to find its last key.
            (block.separator ?? entries(of: block)?.last?.key).map { ($0, block) }
        }
    }
}
