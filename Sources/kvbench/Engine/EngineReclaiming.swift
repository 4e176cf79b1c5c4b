import Glibc
import KVStorage

// Measures how much space deletions free: 90 % of the keys are deleted, and then only routine maintenance runs.

extension EngineSession {
    /// One key in this many is kept.
    static let keptShare: UInt64 = 10
    /// The maximum time to wait for disk space to be reclaimed.
    private static let secondsMax = 60

    /// Deletes all keys except every tenth.
    func deleteMost(_ tally: ThreadTally) {
        let key = KeyBuffer(count: settings.keyBytes)
        guard let writer = makeWriter() else { return }
        var batch = WriteBatch()
        for number in 0..<settings.count where number % Self.keptShare != 0 {
            key.set(number)
            batch.removeAll()
            batch.delete(key.bytes)
            guard writer.write(batch, tally) else { return }
            tally.bytes += UInt64(settings.keyBytes)
            tally.finished()
        }
    }

    /// Waits up to a minute for disk and memory use to settle, and reports both relative to the remaining data.
    func reclaim(_ tablet: Tablet) throws -> (ThreadTally, [String: Double]) {
        let tally = ThreadTally()
        tally.start()
        let live = settings.count / Self.keptShare * UInt64(settings.keyBytes + settings.valueBytes)
        var disk: UInt64 = 0
        var memory: UInt64 = 0
        var seconds = 0
        for second in 1...Self.secondsMax {
            usleep(1_000_000)
            try maintain()
            let (newDisk, newMemory) = (allocatedBytes(below: settings.directory), residentGrowth)
            if (newDisk, newMemory) != (disk, memory) { seconds = second }
            (disk, memory) = (newDisk, newMemory)
            tally.finished()
            // Stop after 12 quiet seconds, by which time the deletions have been flushed.
            if second - seconds > 12, tablet.isIdle { break }
        }
        return (
            tally,
            [
                "liveBytes": Double(live), "diskBytes": Double(disk), "memoryBytes": Double(memory),
                "diskShare": Double(disk) / Double(max(live, 1)), "memoryShare": Double(memory) / Double(max(live, 1)),
                "secondsToRest": Double(seconds),
            ]
        )
    }

    /// The growth of resident memory since before the first tablet was opened.
    private var residentGrowth: UInt64 {
        let now = ProcessUsage.residentBytes
        return now > residentAtStart ? now - residentAtStart : 0
    }
}
