import KVEnvironment

/// Provides the next segment's file: a prepared one, a new one or, if the disk is nearly full, a small one.
struct SegmentRoom {
    private let fileSystem: any FileSystem
    private let plan: LogWriter.SegmentPlan

    /// The smallest useful segment.
    private static let bytesMin: UInt64 = 8 << 10

    init(_ fileSystem: any FileSystem, _ plan: LogWriter.SegmentPlan) {
        self.fileSystem = fileSystem
        self.plan = plan
    }

    /// Returns a preallocated segment file.
    ///
    /// If a new file has to be created, `temporary` is its name. A failure leaves no file behind.
    func find(_ temporary: String) throws(FileError) -> (file: any File, bytes: UInt64, isFilled: Bool) {
        if let prepared = plan.preparer?.take() { return (prepared.file, plan.segmentBytes, prepared.isFilled) }
        do throws(FileError) {
            if let failure = plan.preparer?.failure { throw failure }
            let needed = plan.segmentBytes * (plan.preparer?.isUnderWay == true ? 2 : 1)
            guard try fileSystem.freeSpace(plan.directory) >= needed + (plan.preparer?.roomOfOthers ?? 0) else {
                throw FileError(.create, path: temporary, reason: .noSpace)
            }
            return (try make(temporary, plan.segmentBytes), plan.segmentBytes, false)
        } catch {
            guard error.reason == .noSpace, let spareBytes = plan.preparer?.spareBytes, spareBytes > 0 else {
                throw error
            }
            if let spare = plan.preparer?.takeSpare() { return (spare, spareBytes, false) }
            return try makeSmall(temporary, spareBytes)
        }
    }

    /// Creates the largest segment that fits on the disk, up to `bytesMax`.
    private func makeSmall(
        _ temporary: String,
        _ bytesMax: UInt64
    ) throws(FileError) -> (file: any File, bytes: UInt64, isFilled: Bool) {
        var bytes = bytesMax
        while true {
            do throws(FileError) { return (try make(temporary, bytes), bytes, false) } catch {
                guard error.reason == .noSpace, bytes / 4 >= Self.bytesMin else { throw error }
                bytes /= 4
            }
        }
    }

    /// Creates and preallocates a file, so that appends cannot fail on a full disk.
    private func make(_ path: String, _ bytes: UInt64) throws(FileError) -> any File {
        if fileSystem.exists(path) { try fileSystem.remove(path) }
        let file = try fileSystem.open(path, .createNew)
        do throws(FileError) {
            try file.reserve(bytes)
        } catch {
            file.close()
            // A leftover file is removed when the log is next opened.
            try? fileSystem.remove(path)
            throw error
        }
        return file
    }
}
