package import KVEnvironment
import Synchronization

/// Makes the next segment ahead of its use: a file full of zeros, synced, name and all.
///
/// A sync of a write into such a file costs a third less than into one that grows, and want of space shows here, before anything is
/// appended. One file at a time; any thread.
///
/// A small spare is kept beside it: with that the log goes on where the disk has no room for a whole segment.
package final class SegmentPreparer: Sendable {
    private let fileSystem: any FileSystem
    private let directory: String
    private let segmentBytes: UInt64
    /// How large the spare is; 0: there is none.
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
        /// How much room is others' before a file is made.
        var roomOfOthers: UInt64 = 0
        var madeCount = 0
        var isStopped = false
    }

    /// A preparer for segments of `segmentBytes` in `directory`; without a pool it works inside `prepare`.
    ///
    /// `onChange` hears, on whatever thread, why a file could not be made, and nil once one is ready. `bytesToLeave` says, whenever a
    /// segment is made, how much of the disk has to be left for others then; the spare, of `spareBytes`, is made all the same.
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

    /// Why the last attempt failed; nil where it did not.
    package var failure: FileError? { state.withLock { $0.failure } }

    /// Whether a file is being made.
    package var isUnderWay: Bool { state.withLock { $0.isUnderWay } }

    /// Whether a file is ready.
    package var isReady: Bool { state.withLock { $0.ready != nil } }

    /// Whether the spare is there.
    package var hasSpare: Bool { state.withLock { $0.spare != nil } }

    /// How many bytes a new segment leaves to others.
    var roomOfOthers: UInt64 { max(state.withLock { $0.roomOfOthers }, bytesToLeave?() ?? 0) }

    /// Starts to make a file unless one is ready or under way.
    ///
    /// After a failure it tries again. Where it is not to be `filled`, the file only takes its room on the disk.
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

    /// Gives the ready file away, under a temporary name, and whether it is filled; nil where none is ready.
    package func take() -> (file: any File, isFilled: Bool)? {
        state.withLock { state in
            guard let file = state.ready else { return nil }
            state.ready = nil
            return (file, state.isReadyFilled)
        }
    }

    /// Gives the spare away, under a temporary name; nil where it is not there.
    func takeSpare() -> (any File)? {
        state.withLock { state in
            defer { state.spare = nil }
            return state.spare
        }
    }

    /// Removes the ready file, or else the spare, so that its room can be had; that is told as any want of room.
    ///
    /// For disks on which a file's room is not its own: there a write fails although the file was filled before.
    package func giveUp() {
        guard let pool else { return giveBack(.max) }
        pool.submit { [self] in giveBack(.max) }
    }

    /// Leaves so many bytes of the disk's room to others from now on: makes no file in them, and gives a ready one back where they lack them.
    package func leaveRoom(_ bytes: UInt64) {
        let isToLook = state.withLock { state in
            state.roomOfOthers = bytes
            return bytes > 0 && state.ready != nil
        }
        guard isToLook else { return }
        guard let pool else { return giveBack(bytes) }
        pool.submit { [self] in giveBack(bytes) }
    }

    /// Removes the ready file unless the disk has room for so many bytes beside it; that is told as any want of room.
    private func giveBack(_ bytes: UInt64) {
        // Where it cannot be told the file stays.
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
        // What is left is removed when the log is opened again.
        try? fileSystem.remove(file.path)
        onChange?(error)
    }

    /// Makes no more, and removes a file that is ready.
    package func stop() {
        let files = state.withLock { state in
            defer { (state.isStopped, state.ready, state.spare) = (true, nil, nil) }
            return [state.ready, state.spare].compactMap { $0 }
        }
        for file in files {
            file.close()
            // What is left is removed when the log is opened again.
            try? fileSystem.remove(file.path)
        }
    }

    private func makeSpare(_ number: Int) {
        guard spareBytes > 0, !hasSpare else { return }
        let path = directory + "/spare-\(number)" + LogFormat.temporarySuffix
        // Without it the log goes on with what is left of its segment.
        guard let file = try? reserved(path, spareBytes) else {
            try? fileSystem.remove(path)
            return
        }
        let isWanted = state.withLock { state in
            if !state.isStopped { state.spare = file }
            return !state.isStopped
        }
        // Stopped meanwhile: what is left is removed when the log is opened again.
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
            // Stopped meanwhile: what is left is removed when the log is opened again.
            if !isWanted { try? fileSystem.remove(path) }
            onChange?(nil)
        } catch {
            // Room is what may be short: give back what was taken. What is left is removed when the log is opened again.
            try? fileSystem.remove(path)
            state.withLock { state in
                state.isUnderWay = false
                state.failure = error
            }
            onChange?(error)
        }
    }

    /// A file with all its room on the disk and nothing written.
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
        // Nobody reads the zeros.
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
        // The zeros may reach through the end of a block. This also ends the way around the cache: not every log goes it.
        try file.truncate(to: segmentBytes)
        try file.synchronize()
        try fileSystem.synchronizeDirectory(directory)
        return file
    }
}
