import KVBase
import KVEnvironment
package import KVLog

/// Stores the list of a tablet's tables.
///
/// `CURRENT` names the active MANIFEST, a record log that holds the full state followed by edits.
///
/// 1. `load` verifies CURRENT and replays the MANIFEST. A torn tail is an edit that was never acknowledged.
/// 2. Every open starts a new MANIFEST, so that nothing is appended after a torn tail.
/// 3. `append` returns once the edit is durable. After a failure, a new MANIFEST must be started.
// SENDABLE: used only by the thread that set the tablet's `isInstalling`.
final class ManifestStore: @unchecked Sendable {
    static let currentName = "CURRENT"
    /// A MANIFEST is replaced once it exceeds both this size and twice its initial size.
    static let bytesMax: UInt64 = 4 << 20
    /// The approximate size at which the full state is split into several records.
    private static let recordBytesMax = LogFormat.recordBytesMax / 4

    private let fileSystem: any FileSystem
    private let directory: String
    private var writer: LogWriter?
    private var bytesAtStart: UInt64 = 0
    private(set) var number: UInt64 = 0

    init(fileSystem: any FileSystem, directory: String) {
        self.fileSystem = fileSystem
        self.directory = directory
    }

    /// Whether the next append must start a new MANIFEST.
    var needsNewFile: Bool { writer.map { $0.fileOffset > max(Self.bytesMax, 2 * bytesAtStart) } ?? true }

    /// Appends an edit and returns after it is durable.
    ///
    /// - Throws: `StorageError.file` if the write fails. The edit may or may not be on disk, so the caller must start a
    ///   new MANIFEST.
    func append(_ edit: VersionEdit) throws(StorageError) {
        guard let writer else { throw .closed }
        do throws(LogError) {
            try writer.append(.versionEdit, edit.encoded)
            try writer.sync()
            try writer.markSynced()
        } catch {
            self.writer = nil
            throw StorageError(error, writer.path)
        }
    }

    /// Writes the full state to MANIFEST `number`, switches CURRENT to it durably, and removes the old MANIFEST.
    func start(number: UInt64, state: VersionEdit) throws(StorageError) {
        precondition(state.isSnapshot, "a MANIFEST starts with the whole state")
        let old = self.number
        writer = nil
        let made = try Self.write(fileSystem, directory, number: number, state: state)
        writer = made
        bytesAtStart = made.fileOffset
        self.number = number
        if old != 0 {
            // If this fails, the old MANIFEST is removed the next time that the tablet is opened.
            try? fileSystem.remove(directory + "/" + ManifestFormat.name(old))
        }
    }

    /// Closes the MANIFEST.
    ///
    /// Failures are ignored, because every edit is already durable and the next open starts a new file.
    func close() {
        do throws(LogError) { try writer?.close() } catch {}
        writer = nil
    }

    /// Writes a MANIFEST and CURRENT durably; the caller must sync the directory's parent.
    static func write(
        _ fileSystem: any FileSystem,
        _ directory: String,
        number: UInt64,
        state: VersionEdit
    ) throws(StorageError) -> LogWriter {
        let path = directory + "/" + ManifestFormat.name(number)
        do throws(LogError) {
            if fileSystem.exists(path) {
                do throws(FileError) { try fileSystem.remove(path) } catch { throw .file(error) }
            }
            let writer = try LogWriter.create(fileSystem, path: path, isPadded: true)
            var state = state
            state.isFilePadded = true
            for piece in pieces(of: state) { try writer.append(.versionEdit, piece.encoded) }
            try writer.sync()
            try writer.markSynced()
            do throws(FileError) {
                try fileSystem.synchronizeDirectory(directory)
                try fileSystem.replace(directory + "/" + currentName, with: CurrentFile.encode(number))
            } catch { throw .file(error) }
            return writer
        } catch { throw StorageError(error, path) }
    }

    /// Splits the full state into edits that each fit into one record.
    ///
    /// Every edit after the first only adds files, and the last has their garbage. The edits take effect atomically, because CURRENT points to the
    /// file only after all of them are durable.
    private static func pieces(of state: VersionEdit) -> [VersionEdit] {
        var first = state
        (first.added, first.released) = ([], [:])
        var pieces = [first]
        var bytes = 0
        for added in state.added {
            let size = added.table.smallest.count + added.table.largest.count + 128
            if bytes + size > recordBytesMax {
                pieces.append(VersionEdit())
                bytes = 0
            }
            pieces[pieces.count - 1].added.append(added)
            bytes += size
        }
        pieces[pieces.count - 1].released = state.released
        return pieces
    }

    /// Reads CURRENT and the MANIFEST it names.
    static func load(_ fileSystem: any FileSystem, _ directory: String) throws(StorageError) -> ManifestState {
        let currentPath = directory + "/" + currentName
        let bytes: [UInt8]
        do throws(FileError) { bytes = try fileSystem.readAll(currentPath) } catch { throw .file(error) }
        guard let number = CurrentFile.decode(bytes) else {
            throw .corruption(
                file: currentPath,
                length: UInt64(bytes.count),
                what: "expected the name of a MANIFEST and its checksum"
            )
        }
        let path = directory + "/" + ManifestFormat.name(number)
        let reader: LogSegmentReader
        let size: UInt64
        do throws(FileError) {
            let file = try fileSystem.open(path, .read)
            size = try file.size()
            reader = try LogSegmentReader(file)
        } catch {
            if error.reason == .notFound {
                throw .corruption(file: path, what: "the MANIFEST that CURRENT names is missing")
            }
            throw .file(error)
        }
        var state: ManifestState?
        while reader.next() {
            if reader.kind == .header { continue }
            let offset = reader.recordOffset
            func corrupt(_ what: String) -> StorageError {
                .corruption(file: path, offset: offset, length: UInt64(reader.payload.count), what: what)
            }
            guard reader.kind == .versionEdit else { throw corrupt("unexpected record of kind \(reader.kind)") }
            let edit: VersionEdit
            do throws(DecodingError) { edit = try VersionEdit(decoding: reader.payload) } catch {
                throw corrupt("edit: \(error)")
            }
            if edit.isSnapshot { state = ManifestState() }
            guard state != nil else { throw corrupt("the first edit does not hold the whole state") }
            if let problem = state?.apply(edit) { throw corrupt(problem) }
        }
        guard let verdict = reader.verdict else {
            throw .corruption(file: path, what: "cannot read the MANIFEST to its end")
        }
        guard verdict.isUsable else { throw StorageError(.damaged(verdict), path) }
        guard let state else {
            throw .corruption(file: path, what: "the MANIFEST that CURRENT names has no complete initial state")
        }
        if state.isFilePadded, let problem = verdict.lossOfEnd(ofPadded: size) {
            throw .corruption(file: path, offset: size, what: problem)
        }
        return state
    }
}

extension StorageError {
    package init(_ error: LogError, _ path: String) {
        switch error {
        case .file(let error), .poisoned(let error), .segmentUnavailable(let error): self = .file(error)
        case .closed: self = .closed
        case .recordTooLong(let bytes): self = .batchTooLong(bytes: bytes, bytesMax: LogFormat.recordBytesMax)
        case .damaged(let verdict):
            if case .corruption(let location, let proven, let damage) = verdict {
                self = .corruption(
                    file: location.path,
                    offset: location.offset,
                    length: proven > location.position ? proven - location.position : 0,
                    what: "\(damage)"
                )
            } else if case .inputOutput(let error) = verdict {
                self = .file(error)
            } else {
                self = .corruption(file: path, what: "\(verdict)")
            }
        case .foreign(let path, _, _): self = .corruption(file: path, what: "\(error)")
        case .unsupportedVersion(let path, _): self = .unsupported(file: path, what: "\(error)")
        }
    }
}

/// `CURRENT`: one line of text, the MANIFEST's name and the checksum of that name in hexadecimal.
enum CurrentFile {
    static func encode(_ number: UInt64) -> [UInt8] {
        let name = ManifestFormat.name(number)
        return Array("\(name) \(hexadecimal(UInt64(CRC32C.checksum(Array(name.utf8)))))\n".utf8)
    }

    /// The MANIFEST's number; nil if the bytes are not exactly what `encode` makes.
    static func decode(_ bytes: [UInt8]) -> UInt64? {
        let prefix = Array("MANIFEST-".utf8)
        guard bytes.count < 64, bytes.starts(with: prefix) else { return nil }
        let digits = bytes[prefix.count...].prefix { $0 >= UInt8(ascii: "0") && $0 <= UInt8(ascii: "9") }
        guard let number = UInt64(String(decoding: digits, as: UTF8.self)), encode(number) == bytes else { return nil }
        return number
    }
}

/// The tablet state that results from applying all edits in a MANIFEST.
struct ManifestState {
    var tables: [UInt64: VersionEdit.Added] = [:]
    /// The garbage in the value files, by file number.
    var deadBytes: [UInt64: UInt64] = [:]
    var mark = TabletMark()
    var lastSequence: UInt64 = 0
    var nextFileNumber: UInt64 = 1
    var logNumber: UInt64 = 0
    var identity: UInt64 = 0
    var isFilePadded = false

    /// Applies an edit; returns an error message if it is inconsistent.
    mutating func apply(_ edit: VersionEdit) -> String? {
        for number in edit.removed {
            guard tables.removeValue(forKey: number) != nil else {
                return "an edit removes table \(number), which does not exist"
            }
            deadBytes[number] = nil
        }
        for added in edit.added {
            guard tables.updateValue(added, forKey: added.table.number) == nil else {
                return "table \(added.table.number) is added twice"
            }
        }
        for (number, bytes) in edit.released.ordered(by: { $0.key < $1.key }) {
            guard let file = tables[number]?.table, file.isValueFile, bytes < file.valueBytes - (deadBytes[number] ?? 0)
            else { return "an edit releases \(bytes) bytes of value file \(number), which does not have more" }
            deadBytes[number, default: 0] += bytes
        }
        let numbers = edit.added.map(\.table.number) + [edit.nextFileNumber ?? 0, edit.logNumber ?? 0]
        if let number = numbers.max(), number > ManifestFormat.fileNumberMax { return "file number \(number)" }
        if let sequence = edit.lastSequence, sequence > EntryTag.sequenceMax { return "sequence \(sequence)" }
        if let mark = edit.mark { self.mark = mark }
        if let lastSequence = edit.lastSequence { self.lastSequence = max(self.lastSequence, lastSequence) }
        if let nextFileNumber = edit.nextFileNumber { self.nextFileNumber = max(self.nextFileNumber, nextFileNumber) }
        if let logNumber = edit.logNumber { self.logNumber = max(self.logNumber, logNumber) }
        if let identity = edit.identity { self.identity = identity }
        if edit.isFilePadded { isFilePadded = true }
        return nil
    }
}
