import KVEnvironment
import KVSimulation
import Testing

@testable import KVReplication

struct DiskHealthTests {
    private var health = DiskHealth()
    private var now: UInt64 = 0

    private mutating func run(milliseconds: Int, _ sample: DiskHealth.Sample) {
        for _ in 0..<milliseconds / 10 {
            now += 10_000_000
            health.observe(sample, at: now)
        }
    }

    @Test mutating func `an awaited write is suspect after one second, and a failure from two until it ends`() {
        run(milliseconds: 1_900, .init(write: 1, isAwaited: true))
        #expect(health.suspicion == .writesHang && health.failure == nil)
        run(milliseconds: 200, .init(write: 1, isAwaited: true))
        run(milliseconds: 100, .init(write: 1))
        #expect(health.failure == .writesHang)
        run(milliseconds: 10, .init())
        #expect(health.suspicion == nil && health.failure == nil)
    }

    @Test mutating func `a write that no replica awaits may take ten seconds`() {
        run(milliseconds: 9_900, .init(write: 1))
        #expect(health.failure == nil)
        run(milliseconds: 200, .init(write: 1))
        #expect(health.failure == .writesHang)
    }

    @Test mutating func `a backlog is not a failure while the disk is idle or makes progress`() {
        run(milliseconds: 20_000, .init(isAwaited: true))
        #expect(health.suspicion == nil)
        for step: UInt64 in 0..<20 {
            run(milliseconds: 900, .init(read: step, write: step, logWrite: step, isAwaited: true))
            #expect(health.suspicion == nil)
        }
    }

    @Test mutating func `a pause of the process is not blamed on the disk`() {
        run(milliseconds: 20, .init(logWrite: 1))
        now += 60_000_000_000
        run(milliseconds: 20, .init(logWrite: 1))
        #expect(health.suspicion == nil)
    }

    @Test mutating func `one long turn does not count as a stalled log`() {
        run(milliseconds: 20, .init(logWrite: 1))
        now += 3_000_000_000
        run(milliseconds: 20, .init(logWrite: 1))
        #expect(!health.isLogStalled)
        run(milliseconds: 500, .init(logWrite: 1))
        #expect(health.isLogStalled)
    }

    @Test mutating func `after a read error the disk is avoided for five seconds, but the node stays ready`() {
        run(milliseconds: 4_900, .init(readErrorCount: 1))
        #expect(health.isAvoided && health.failure == nil)
        run(milliseconds: 200, .init(readErrorCount: 1))
        #expect(!health.isAvoided)
    }

    @Test func `only a completed sync counts as progress while a write hangs`() throws {
        let activity = DiskActivity()
        let file = try WatchedFileSystem(SimulatedFileSystem(), activity).open("table", .createNew)
        let generation = activity.writes.begin()
        let progress = activity.sample().write
        try file.truncate(to: 10)
        #expect(activity.sample().write == progress)
        try file.synchronize()
        #expect(activity.sample().write != progress)
        activity.writes.end(generation)
        #expect(activity.sample().write == nil)
    }

    @Test func `every modifying operation is open while it runs`() throws {
        let (disk, activity) = (SimulatedFileSystem(), DiskActivity())
        let watched = WatchedFileSystem(disk, activity)
        disk.observer = { _, operation, _ in #expect(activity.sample().write != nil, "\(operation)") }
        try watched.createDirectory("folder")
        try watched.replace("folder/a", with: [1])
        try watched.link("folder/a", to: "folder/b")
        try watched.remove("folder/a")
        try watched.removeTree("folder")
        #expect(activity.sample().write == nil)
    }
}
