import FoundationEssentials
import Glibc
import SystemPackage

/// An import's checkpoint, which is saved in a state file for resuming.
struct ImportJournal: Codable, Equatable {
    var version = 1
    /// How many records from the start of the input are settled: either acknowledged, or listed in `refused`.
    var records: UInt64
    /// The line of the last settled record.
    var line: UInt64
    /// The chained checksum of the settled records, which detects a different input file.
    var checksum: UInt32
    /// The ordinals of settled records that a node refused; a resumed import sends them again.
    var refused: [UInt64]

    /// Reads a journal; nil if there is none.
    static func read(_ path: String) throws(ImportError) -> ImportJournal? {
        guard FileManager.default.fileExists(atPath: path) else { return nil }
        do {
            let journal = try JSONDecoder().decode(
                ImportJournal.self,
                from: Data(contentsOf: URL(fileURLWithPath: path))
            )
            guard journal.version == 1, journal.refused.allSatisfy({ $0 < journal.records })
            else { throw ImportError.badState(path: path, what: "unsupported version or inconsistent contents") }
            return journal
        } catch let error as ImportError {
            throw error
        } catch {
            throw .badState(path: path, what: "\(error)")
        }
    }

    /// Replaces the state file atomically, and syncs it.
    func write(_ path: String) throws(ImportError) {
        let encoder = JSONEncoder()
        encoder.outputFormatting = .sortedKeys
        do {
            try replaceFile(path, with: Array(encoder.encode(self)) + [lineFeed], synced: true)
        } catch {
            throw .cannotWrite(path: path, what: "\(error)")
        }
    }
}

/// Replaces a file atomically, by writing a temporary file and renaming it.
package func replaceFile(_ path: String, with bytes: [UInt8], synced: Bool) throws {
    let temporary = path + ".new"
    let file = try FileDescriptor.create(temporary)
    try file.closeAfter {
        try file.writeAll(bytes)
        if synced { try file.synchronize() }
    }
    guard rename(temporary, path) == 0 else { throw Errno(rawValue: errno) }
    guard synced else { return }
    let folder = FilePath(path).removingLastComponent()
    // The rename is durable only after the directory is synced.
    let directory = try FileDescriptor.open(folder.isEmpty ? "." : folder, .readOnly)
    try directory.closeAfter { try directory.synchronize() }
}
