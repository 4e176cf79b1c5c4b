import KVBase
import KVRequests
import KVService
import Testing

@Suite struct `sampling requests` {
    private struct Programs: ProgramRunner {
        func run(_ program: UnsafeRawBufferPointer, on keys: any ProgramKeys) -> ProgramOutcome {
            ProgramOutcome(answer: [], isCommitted: false)
        }

        func declaredKeys(of program: UnsafeRawBufferPointer) -> [[UInt8]] { program.map { [$0] } }
    }

    private let sampler = TrafficSampler(seed: 1) { 0 }

    private func offer(_ batch: RequestBatch, times: Int) {
        for _ in 0..<times { sampler.offer(batch) { ClientLabel(.resp, address: "host:1") } }
    }

    /// The estimated number of operations, by `r` or `w` and key.
    private var estimates: [String: Int] {
        var counts: [String: Int] = [:]
        sampler.log.forEach(since: 0) { sample, key in
            let name = key.map { String(decoding: $0.start, as: UTF8.self) } ?? "-"
            counts["\(sample.isWrite ? "w" : "r") \(name)", default: 0] += sample.weight * TrafficSampler.interval
        }
        return counts
    }

    @Test(arguments: [2, 63, 64, 128])
    func `a key at a fixed place of every pipeline gets its true share`(length: Int) {
        var batch = RequestBatch()
        for index in 0..<length { batch.get(index == 0 ? "hot" : "cold") }
        offer(batch, times: 12_800 / (length == 128 ? 2 : 1))
        let (hot, cold) = (Double(estimates["r hot"] ?? 0), Double(estimates["r cold"] ?? 0))
        let expected = length == 128 ? 6_400.0 : 12_800
        // At least 100 samples are expected, so 35 % is 3.5 standard deviations.
        #expect(abs(hot / expected - 1) < 0.35 && abs(cold / expected / Double(length - 1) - 1) < 0.35)
    }

    @Test func `the keys inside transactions, sessions, scripts and commands on collections are seen`() {
        var batch = RequestBatch()
        batch.get("read")
        batch.collection(.hset, ["hash", "f", "v"].map { Array($0.utf8) }, tag: 0)
        batch.joinAcrossSlots(from: 0, tag: 0)
        Array("counter".utf8).withUnsafeBytes { batch.increment($0, by: 1, tag: 0) }
        batch.putLastInSession(SessionStamp(session: 1, sequence: 1, lowestOutstanding: 1))
        batch.collection(.sinter, ["{s}1", "{s}2"].map { Array($0.utf8) }, tag: 0)
        batch.program(Array("xy".utf8), key: .empty, tag: 0)
        batch.coordinateLast()
        Database.system.stored([1]).withUnsafeBytes { batch.get($0, tag: 0) }
        sampler.setProgramRunner(Programs())
        offer(batch, times: 1_000)
        #expect(Set(estimates.keys) == ["r read", "w hash", "w counter", "r {s}1", "r {s}2", "w x", "w y", "r -"])
    }

    @Test func `a large transaction takes few samples, which stand for all of its keys`() {
        var batch = RequestBatch()
        for _ in 0..<160 { batch.get("k") }
        batch.joinAcrossSlots(from: 0, tag: 0)
        offer(batch, times: 640)
        var weights: [Int] = []
        sampler.log.forEach(since: 0) { sample, _ in weights.append(sample.weight) }
        #expect(Set(weights) == [10] && weights.count % 16 == 0)
    }

    @Test func `the log keeps the newest samples, and says since when it is complete`() {
        var log = SampleLog(at: 0)
        let client = ClientLabel(.resp, address: "host:1")
        for time in 1...UInt64(SampleLog.samplesMax + 1) { log.append(.init(at: time, from: client), key: nil) }
        var count = 0
        log.forEach(since: 0) { _, _ in count += 1 }
        #expect(log.completeSince == 256 && count == SampleLog.samplesMax + 1 - 256)
    }

    @Test func `long keys with the same start are cut, but stay apart`() {
        var log = SampleLog(at: 0)
        for last: UInt8 in [1, 2, 1] {
            let key = Array("{tag}".utf8) + [UInt8](repeating: 0, count: 4_000) + [last]
            key.withUnsafeBytes { log.append(.init(at: 1, from: ClientLabel(.resp, address: "")), key: $0) }
        }
        var keys: Set<SampleLog.Key?> = []
        log.forEach(since: 0) { keys.insert($1) }
        #expect(keys.count == 2 && keys.allSatisfy { $0?.start.count == 256 && $0?.length == 4_006 })
    }
}

extension RequestBatch {
    fileprivate mutating func get(_ key: String) { Array(key.utf8).withUnsafeBytes { get($0, tag: 0) } }
}
