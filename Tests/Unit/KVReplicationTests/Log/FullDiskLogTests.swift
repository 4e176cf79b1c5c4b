import KVBase
import KVEnvironment
import KVLog
import KVRaft
import KVReplication
import KVSimulation
import Testing

/// On a full disk the log continues in small segments, and acknowledges only durable data.
struct FullDiskLogTests {
    private func makeNode(_ seed: UInt64, segmentBytes: UInt64 = 64 << 10) throws -> LogNode {
        let node = LogNode(seed: seed)
        node.options.segmentBytes = segmentBytes
        try node.start()
        node.run()
        return node
    }

    /// Runs for a fixed time, because retries keep the simulator from becoming idle.
    private func pass(_ node: LogNode, _ seconds: UInt64) {
        node.world.run(until: node.world.now + seconds * 1_000_000_000)
    }

    @Test func `entries go into small segments, a bounded number of them, until the log is truncated`() throws {
        let node = try makeNode(31)
        // One full-size segment is already prepared. Leave too little space for another.
        node.disk.faults.capacityBytes = node.disk.usedBytes + 40_000
        var last: LogIndex = 0
        for _ in 0..<400 {
            var isRefused = false
            node.onHome { isRefused = $0.takesNoEntries(600) }
            pass(node, 1)
            if isRefused { break }
            node.append(1, (last + 1)...(last + 10))
            last += 10
            pass(node, 1)
        }
        #expect(last > 1000 && last < 3000)
        #expect(node.seen.failures.isEmpty)
        #expect(node.seen.acknowledged[GroupID(1)]?.count == Int(last), "all that was taken is acknowledged")
        // The remaining space is reserved for terms and votes.
        node.append(1, (last + 1)...(last + 1), state: HardState(term: 2, vote: ReplicaID(1), commit: 1))
        pass(node, 1)
        #expect(node.seen.states[GroupID(1)]?.term == 2)

        let truncatedIndex = last
        node.onHome { $0.truncatePrefix(GroupID(1), to: TruncationPoint(index: truncatedIndex, term: 1)) }
        pass(node, 3)
        var isRefused = true
        node.onHome { isRefused = $0.takesNoEntries(600) }
        pass(node, 1)
        #expect(!isRefused)
    }

    @Test func `entries reach a spare that is a sixteenth of a segment, as it is by default`() throws {
        let node = try makeNode(36, segmentBytes: 256 << 10)
        node.disk.faults.capacityBytes = node.disk.usedBytes + 40_000
        var (isRefused, segmentCount) = (false, 0)
        for round in 0..<1_000 as Range<LogIndex> where !isRefused {
            node.append(1, (round * 20 + 1)...(round * 20 + 20))
            pass(node, 1)
            node.onHome { (isRefused, segmentCount) = ($0.takesNoEntries(1_200), $0.segmentCount) }
            pass(node, 1)
        }
        #expect(isRefused && segmentCount > 2)
    }

    @Test func `a log starts on a full disk, as often as it is killed`() throws {
        let node = try makeNode(32)
        node.append(1, 1...20)
        node.run()
        node.disk.faults.capacityBytes = node.disk.usedBytes
        for life in 1...6 as ClosedRange<LogIndex> {
            node.kill(.loseAll)
            try node.start()
            node.append(1, (life * 20 + 1)...(life * 20 + 20))
            pass(node, 3)
            #expect(node.seen.acknowledged[GroupID(1)]?.count == Int(life * 20 + 20))
            #expect(try node.entries(1) == (1...(life * 20 + 20)).map { entry($0) })
        }
    }

    @Test(arguments: [CrashSurvival.loseAll, .keepAll, .random])
    func `what a log has of unused room can be cut off before it is opened`(_ survival: CrashSurvival) throws {
        let node = try makeNode(35)
        for batch in 0..<50 as Range<LogIndex> { node.append(1, (batch * 20 + 1)...(batch * 20 + 20)) }
        node.run()
        node.kill(survival)
        let before = node.disk.usedBytes
        try LogSlack.trim(node.disk, directory: "data/log")
        #expect(node.disk.usedBytes <= before - (32 << 10))
        try node.start()
        #expect(try node.entries(1) == (1...1000).map { entry($0) })
    }

    @Test(arguments: [CrashSurvival.loseAll, .keepAll, .random])
    func `a write into a prepared segment that finds no room is acknowledged once it is there, and not before`(
        _ survival: CrashSurvival
    ) throws {
        let node = try makeNode(33)
        node.append(1, 1...20)
        node.run()
        node.disk.faults.copiesOnWrite = true
        node.disk.faults.capacityBytes = 1
        node.append(1, 21...40)
        pass(node, 5)
        node.append(1, 41...60)
        pass(node, 5)
        #expect(node.seen.acknowledged[GroupID(1)]?.count == 20)
        #expect(node.seen.failures.isEmpty)
        var isRefused = false
        node.onHome { isRefused = $0.takesNoEntries(1) }
        pass(node, 1)
        #expect(isRefused)

        node.disk.faults.capacityBytes = nil
        pass(node, 5)
        #expect(node.seen.acknowledged[GroupID(1)]?.count == 60)
        #expect(node.seen.space.last == .some(.none))
        node.kill(survival)
        try node.start()
        #expect(try node.entries(1) == (1...60).map { entry($0) })
    }

    @Test func `the room of the next segment is given up for a write that finds none`() throws {
        let node = try makeNode(34)
        node.disk.faults.copiesOnWrite = true
        node.disk.faults.capacityBytes = node.disk.usedBytes
        node.append(1, 1...20)
        pass(node, 3)
        #expect(node.seen.acknowledged[GroupID(1)]?.count == 20)
        #expect(node.seen.failures.isEmpty)
    }
}
