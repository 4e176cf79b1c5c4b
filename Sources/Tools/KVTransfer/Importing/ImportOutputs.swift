import Dispatch
import FoundationEssentials
import KVClient
import Synchronization
import SystemPackage

/// Writes an import's files: acknowledged records, unacknowledged records, progress and the checkpoint.
///
/// A serial queue does the writing, so that a slow sync does not stall the import. The next `check` throws any failure.
///
/// SENDABLE: `buffer` belongs to the import's thread, the handles to the queue; the rest is atomic or under a lock.
final class ImportOutputs: @unchecked Sendable {
    private static let chunkBytesMax = 1 << 16
    /// If the disk is slower than the cluster, the import blocks once 4 MiB are queued.
    private static let chunksWaitingMax = 64

    private let options: ImportOptions
    private let queue = DispatchQueue(label: "import-outputs")
    private let room = DispatchSemaphore(permits: ImportOutputs.chunksWaitingMax)
    private let isProgressWaiting = Atomic<Bool>(false)
    private let isJournalWaiting = Atomic<Bool>(false)
    private let failure = Mutex<ImportError?>(nil)
    private var buffer: [UInt8] = []
    private var acknowledgedFile: FileDescriptor?
    private var unacknowledgedFile: FileDescriptor?

    init(_ options: ImportOptions, appends: Bool) throws(ImportError) {
        self.options = options
        if let path = options.acknowledgedFile { acknowledgedFile = try Self.open(path, appends: appends) }
    }

    deinit {
        // The data is already synced, so an error from closing can be ignored.
        for file in [acknowledgedFile, unacknowledgedFile] { try? file?.close() }
    }

    func acknowledged(_ record: Record) {
        guard options.acknowledgedFile != nil else { return }
        buffer += Array("\(record.line)\t\(escapedText(record.key))\n".utf8)
        if buffer.count >= Self.chunkBytesMax { passOnBuffer() }
    }

    /// Appends a line to the file of unacknowledged records, creating the file on first use.
    func unacknowledged(_ line: String) {
        guard let path = options.unacknowledgedFile else { return }
        post(path) { outputs in
            if outputs.unacknowledgedFile == nil {
                outputs.unacknowledgedFile = try Self.open(path, appends: false)
            }
            try outputs.unacknowledgedFile?.writeAll((line + "\n").utf8)
        }
    }

    /// Replaces the progress file, unless the previous update is still queued.
    func progress(_ acknowledged: UInt64) {
        guard let path = options.progressFile, !isProgressWaiting.exchange(true, ordering: .acquiringAndReleasing)
        else {
            return
        }
        post(path) { outputs in
            defer { outputs.isProgressWaiting.store(false, ordering: .releasing) }
            try replaceFile(path, with: Array("\(acknowledged)\n".utf8), synced: false)
        }
    }

    /// Replaces and syncs the state file, unless the previous update is still queued.
    func journal(_ journal: ImportJournal) {
        guard let path = options.stateFile, !isJournalWaiting.exchange(true, ordering: .acquiringAndReleasing) else {
            return
        }
        // The checkpoint must never be ahead of the file of acknowledged records.
        passOnBuffer()
        post(path) { outputs in
            defer { outputs.isJournalWaiting.store(false, ordering: .releasing) }
            try outputs.acknowledgedFile?.synchronize()
            try journal.write(path)
        }
    }

    /// Throws if an earlier write failed.
    func check() throws(ImportError) {
        if let error = failure.withLock({ $0 }) { throw error }
    }

    /// Writes the final counts and waits until all files are synced.
    ///
    /// A nil `state` removes the state file.
    func finish(acknowledged: UInt64, state: ImportJournal?) throws(ImportError) {
        passOnBuffer()
        queue.sync {}
        progress(acknowledged)
        if let state {
            journal(state)
        } else if let path = options.stateFile {
            post(path) { _ in
                if FileManager.default.fileExists(atPath: path) { try FileManager.default.removeItem(atPath: path) }
            }
        }
        if let path = options.acknowledgedFile { post(path) { try $0.acknowledgedFile?.synchronize() } }
        queue.sync {}
        try check()
    }

    private func passOnBuffer() {
        guard let path = options.acknowledgedFile, !buffer.isEmpty else { return }
        let chunk = buffer
        buffer.removeAll(keepingCapacity: true)
        room.wait()
        post(path) { outputs in
            defer { outputs.room.signal() }
            try outputs.acknowledgedFile?.writeAll(chunk)
        }
    }

    private func post(_ path: String, _ work: @escaping @Sendable (ImportOutputs) throws -> Void) {
        queue.async {
            do {
                try work(self)
            } catch {
                let known = error as? ImportError ?? .cannotWrite(path: path, what: "\(error)")
                self.failure.withLock { $0 = $0 ?? known }
            }
        }
    }

    private static func open(_ path: String, appends: Bool) throws(ImportError) -> FileDescriptor {
        do {
            return try FileDescriptor.create(path, appends: appends)
        } catch {
            throw .cannotWrite(path: path, what: "\(error)")
        }
    }
}
