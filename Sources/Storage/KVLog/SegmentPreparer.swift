package import KVEnvironment
import Synchronization

/// Creates the next segment file in advance: zero-filled, synced and with a durable directory entry.
///
/// Syncing such a file costs a third less than syncing a growing one, and a full disk is noticed before any append. A
/// small spare file lets the log continue if the disk has no room for a whole segment.
///
/// This class is thread-safe, and prepares one file at a time.
package final class SegmentPreparer: Sendable {
    private let fileSystem: any FileSystem
    private let directory: String
    private let segmentBytes: UInt64
    /// The size of the spare file, or 0 for none.
    let spareBytes: UInt64
    private let bytesToLeave: (@Sendable () -> UInt64)?
    let pool: (any WorkerPool)?
    private let onChange: (@Sendable (FileError?) -> Void)?
    private let state = Mutex(State())

    private struct State {
        var ready: (any File)?
        var spare: (any File)?
        var isReadyFilled = false
        var isUnderWay = false
        var failure: FileError?
        /// The bytes of disk space that must stay free for other uses.
        var roomOfOthers: UInt64 = 0
        var madeCount = 0
        var isStopped = false
    }

    /// Creates a preparer; without a pool, `prepare` does the work synchronously.
    ///
    /// `onChange` is called on any thread, with an error after a failure, or with nil when a file is ready.
    /// `bytesToLeave` returns the disk space that a new segment must leave free. The spare file ignores that limit.
    package init(
        _ fileSystem: any FileSystem,
        directory: String,
        segmentBytes: UInt64,
        spareBytes: UInt64 = 0,
        pool: (any WorkerPool)? = nil,
        bytesToLeave: (@Sendable () -> UInt64)? = nil,
        onChange: (@Sendable (FileError?) -> Void)? = nil
    ) {
        self.fileSystem = fileSystem
        self.directory = directory
        self.segmentBytes = segmentBytes
        self.spareBytes = spareBytes
        self.bytesToLeave = bytesToLeave
        self.pool = pool
        self.onChange = onChange
    }

    /// Why the last attempt failed; nil if it did not.
    package var failure: FileError? { state.withLock { $0.failure } }

    package var isUnderWay: Bool { state.withLock { $0.isUnderWay } }

    package var isReady: Bool { state.withLock { $0.ready != nil } }

    package var hasSpare: Bool { state.withLock { $0.spare != nil } }

    /// The bytes of disk space that a new segment must leave free.
    var roomOfOthers: UInt64 { max(state.withLock { $0.roomOfOthers }, bytesToLeave?() ?? 0) }

    /// Starts preparing the next segment file, unless a file is already prepared or being prepared.
    ///
    /// Call this method again to retry after a failure. If `isFilled` is false, the file is preallocated but not filled
    /// with zeros.
    package func prepare(filled isFilled: Bool = true) {
        let number: Int? = state.withLock { state in
            let isWhole = state.ready != nil && (spareBytes == 0 || state.spare != nil)
            guard !state.isStopped, !isWhole, !state.isUnderWay else { return nil }
            state.isUnderWay = true
            state.madeCount += 1
            return state.madeCount
        }
        guard let number else { return }
        guard let pool else { return make(number, isFilled) }
        pool.submit { [self] in make(number, isFilled) }
    }

    /// Hands over the prepared file, which still has a temporary name; nil if none is ready.
    package func take() -> (file: any File, isFilled: Bool)? {
        state.withLock { state in
            guard let file = state.ready else { return nil }
            state.ready = nil
            return (file, state.isReadyFilled)
        }
    }

    /// Hands over the spare file, which still has a temporary name; nil if there is none.
    func takeSpare() -> (any File)? {
        state.withLock { $0.spare.take() }
    }

    /// Frees space by removing the prepared file, and reports a full disk.
    ///
    /// If there is no prepared file, the spare file is removed instead. This is for file systems that need free space
    /// even to overwrite existing data.
    package func giveUp() {
        guard let pool else { return giveBack(.max) }
        pool.submit { [self] in giveBack(.max) }
    }

    /// Keeps `bytes` of disk space free from now on, removing the prepared file if necessary.
    package func leaveRoom(_ bytes: UInt64) {
        let isToLook = state.withLock { state in
            state.roomOfOthers = bytes
            return bytes > 0 && state.ready != nil
        }
        guard isToLook else { return }
        guard let pool else { return giveBack(bytes) }
        pool.submit { [self] in giveBack(bytes) }
    }

    /// If fewer than `bytes` are free, removes the prepared file and reports a full disk.
    private func giveBack(_ bytes: UInt64) {
        // If the free space is unknown, keep the file.
        guard let free = try? fileSystem.freeSpace(directory), free < bytes else { return }
        let given = state.withLock { state -> (any File, FileError)? in
            if state.ready == nil, bytes == .max { swap(&state.ready, &state.spare) }
            guard let file = state.ready else { return nil }
            let error = FileError(.create, path: file.path, reason: .noSpace)
            state.ready = nil
            state.failure = error
            return (file, error)
        }
        guard let (file, error) = given else { return }
        file.close()
        // A leftover file is removed when the log is next opened.
        try? fileSystem.remove(file.path)
        onChange?(error)
    }

    /// Stops preparing files, and removes those that are ready.
    package func stop() {
        let files = state.withLock { state in
            defer { (state.isStopped, state.ready, state.spare) = (true, nil, nil) }
            return [state.ready, state.spare].compactMap { $0 }
        }
        for file in files {
            file.close()
            // A leftover file is removed when the log is next opened.
            try? fileSystem.remove(file.path)
        }
    }

    private func makeSpare(_ number: Int) {
        guard spareBytes > 0, !hasSpare else { return }
        let path = directory + "/spare-\(number)" + LogFormat.temporarySuffix
        // The spare file is optional: without it, the log can still use the rest of its current segment.
        guard let file = try? reserved(path, spareBytes) else {
            try? fileSystem.remove(path)
            return
        }
        let isWanted = state.withLock { state in
            if !state.isStopped { state.spare = file }
            return !state.isStopped
        }
        // The preparer may have stopped meanwhile. A leftover file is removed when the log is next opened.
        if !isWanted { try? fileSystem.remove(path) }
    }

    private func make(_ number: Int, _ isFilled: Bool) {
        makeSpare(number)
        if isReady { return state.withLock { $0.isUnderWay = false } }
        let path = directory + "/prepared-\(number)" + LogFormat.temporarySuffix
        do throws(FileError) {
            let roomOfOthers = roomOfOthers
            if roomOfOthers > 0, try fileSystem.freeSpace(directory) < segmentBytes + roomOfOthers {
                throw FileError(.create, path: path, reason: .noSpace)
            }
            let file = try isFilled ? filled(path) : reserved(path, segmentBytes)
            let isWanted = state.withLock { state in
                state.isUnderWay = false
                state.failure = nil
                if !state.isStopped { state.ready = file }
                state.isReadyFilled = isFilled
                return !state.isStopped
            }
            // The preparer may have stopped meanwhile. A leftover file is removed when the log is next opened.
            if !isWanted { try? fileSystem.remove(path) }
            onChange?(nil)
        } catch {
            // The disk may be full, so remove the partial file now. If that fails, the file is removed when the log is
            // next opened.
            try? fileSystem.remove(path)
            state.withLock { state in
                state.isUnderWay = false
                state.failure = error
            }
            onChange?(error)
        }
    }

    /// Creates a preallocated file without writing to it.
    private func reserved(_ path: String, _ bytes: UInt64) throws(FileError) -> any File {
        if fileSystem.exists(path) { try fileSystem.remove(path) }
        let file = try fileSystem.open(path, .createNew)
        try file.reserve(bytes)
        try file.synchronize()
        try fileSystem.synchronizeDirectory(directory)
        return file
    }

    private func filled(_ path: String) throws(FileError) -> any File {
        if fileSystem.exists(path) { try fileSystem.remove(path) }
        let file = try fileSystem.open(path, .createNew)
        // The zeros are never read, so keep them out of the page cache.
        file.bypassCache()
        let zeros = [UInt8](repeating: 0, count: Int(min(segmentBytes, 256 << 10)))
        var offset: UInt64 = 0
        while offset < segmentBytes {
            let count = Int(min(UInt64(zeros.count), segmentBytes - offset))
            try zeros.withUnsafeBufferPointer { (bytes) throws(FileError) in
                try file.write(UnsafeRawBufferPointer(UnsafeBufferPointer(rebasing: bytes[..<count])), at: offset)
            }
            offset += UInt64(count)
        }
        // Truncate the padding that direct writes may have added. Truncating also switches the file back to buffered
        // I/O. That is needed because the log that gets this file may not use direct I/O.
        try file.truncate(to: segmentBytes)
        try file.synchronize()
        try fileSystem.synchronizeDirectory(directory)
        return file
    }
}
