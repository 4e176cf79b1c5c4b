import KVEnvironment

/// Finds a file for the next segment: one that was made ahead, one made now, or, where the disk has no room for a whole one, a small one.
struct SegmentRoom {
    private let fileSystem: any FileSystem
    private let plan: LogWriter.SegmentPlan

    /// A segment that is smaller is no use.
    private static let bytesMin: UInt64 = 8 << 10

    init(_ fileSystem: any FileSystem, _ plan: LogWriter.SegmentPlan) {
        self.fileSystem = fileSystem
        self.plan = plan
    }

    /// A file that has its room on the disk; one that is made now gets the name `temporary`.
    ///
    /// - Throws: why there is none; nothing is left of it then.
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

    /// The largest that there is room for, from `bytesMax` on down.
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

    /// What is not filled ahead has to have its room, or an append would meet the end of it.
    private func make(_ path: String, _ bytes: UInt64) throws(FileError) -> any File {
        if fileSystem.exists(path) { try fileSystem.remove(path) }
        let file = try fileSystem.open(path, .createNew)
        do throws(FileError) {
            try file.reserve(bytes)
        } catch {
            file.close()
            // Whatever is left of it is removed when the log is opened again.
            try? fileSystem.remove(path)
            throw error
        }
        return file
    }
}
