import KVBase
import KVClient
import KVRedisFormat
import Testing

@testable import kvctl

/// The decisions of `--verify` and `--check`.
struct RedisInspectionTests {
    private static func value(_ type: KeyType, _ elements: [ValueElement], expiresAt: UInt64 = 0) -> Fingerprint {
        var fingerprint = Fingerprint(type, expiresAt: expiresAt, horizon: 100)
        for element in elements { fingerprint.add([element]) }
        return fingerprint
    }

    private static func difference(_ type: KeyType, _ a: [ValueElement], _ b: [ValueElement]) -> Fingerprint.Difference?
    {
        Fingerprint.difference(source: value(type, a), target: value(type, b))
    }

    private let a = ValueElement([1])
    private let b = ValueElement([2])

    @Test func `order matters only in a list`() {
        #expect(Self.difference(.set, [a, b], [b, a]) == nil)
        #expect(Self.difference(.list, [a, b], [b, a]) == .value)
        #expect(Self.difference(.list, [a, b], [a, b]) == nil)
    }

    @Test func `every part of an element counts`() {
        #expect(
            Self.difference(.hash, [ValueElement([1, 2], value: [3])], [ValueElement([1], value: [2, 3])]) == .value
        )
        #expect(Self.difference(.sortedSet, [ValueElement([1], score: 1)], [a]) == .value)
        #expect(Self.difference(.sortedSet, [ValueElement([1], score: -0.0)], [a]) == nil)
        #expect(Self.difference(.hash, [ValueElement([1], expiresAt: 500)], [a]) == .expiry)
    }

    @Test func `a key can be missing, extra, or have another type or expiry`() {
        let set = Self.value(.set, [a], expiresAt: 500)
        #expect(Fingerprint.difference(source: set, target: nil) == .missing)
        #expect(Fingerprint.difference(source: nil, target: set) == .extra)
        #expect(Fingerprint.difference(source: set, target: Self.value(.list, [a], expiresAt: 500)) == .type)
        let later = Self.value(.set, [a], expiresAt: 501)
        #expect(Fingerprint.difference(source: set, target: later) == .expiry)
        #expect(Fingerprint.difference(source: set, target: later, toleranceMilliseconds: 1) == nil)
    }

    @Test func `keys and fields may expire between the two reads`() {
        let expiring = Self.value(.string, [a], expiresAt: 100)
        #expect(Fingerprint.difference(source: expiring, target: nil) == nil)
        #expect(Fingerprint.difference(source: nil, target: expiring) == nil)
        #expect(Fingerprint.difference(source: expiring, target: Self.value(.string, [a])) == .expiry)
        #expect(Self.difference(.hash, [a, ValueElement([2], expiresAt: 100)], [a]) == nil)
    }

    @Test func `reads of a HyperLogLog or a stream cause no difference`() {
        let sketches = ["HYLL----00000000a", "HYLL----11111111a", "HYLL----00000000b"].map {
            [ValueElement(Array($0.utf8))]
        }
        #expect(Self.difference(.string, sketches[0], sketches[1]) == nil)
        #expect(Self.difference(.string, sketches[0], sketches[2]) == .value)
        func consumer(_ name: UInt8, seenAt: Int64) -> [ValueElement] {
            let (member, value) = StreamItem.consumer([name], group: [1], seenAt: seenAt, activeAt: 0).encoded
            return [ValueElement(member, value: value)]
        }
        #expect(Self.difference(.stream, consumer(1, seenAt: 5), consumer(1, seenAt: 6)) == nil)
        #expect(Self.difference(.stream, consumer(1, seenAt: 5), consumer(2, seenAt: 5)) == .value)
    }

    @Test func `a check sums up each type, and names its largest key`() {
        var report = CheckReport(source: "")
        report.add(key: "s", in: 0, type: "set", elements: 2, bytes: 10)
        report.add(key: "h", in: 3, type: "hash", elements: 1, bytes: 5)
        report.add(key: "t", in: 0, type: "set", elements: 3, bytes: 7)
        #expect(report.types.map(\.type) == ["hash", "set"] && report.databases == ["0": 2, "3": 1])
        #expect(
            report.types.last == .init(type: "set", keys: 2, elements: 5, bytes: 17, largestKey: "s", largestBytes: 10)
        )
    }

    @Test func `only an application's commands fail a check`() {
        var report = CheckReport(source: "")
        for name in ["psync", "cluster|meet", "bgsave"] { report.add(refusedCommand: name, calls: 1) }
        #expect(report.failure == nil)
        report.add(refusedCommand: "swapdb", calls: 1)
        #expect(report.failure?.exit == .partial && report.failure?.message.contains("1 command;") == true)
    }

    @Test func `a check names eviction and users, once for all masters`() {
        var report = CheckReport(source: "")
        report.noteSettings(memory: ServerInfo("maxmemory_policy:noeviction"), users: ["default"], notifications: "")
        #expect(report.notes.isEmpty)
        let memory = ServerInfo("maxmemory:104857600\nmaxmemory_policy:allkeys-lru")
        for _ in 0..<2 { report.noteSettings(memory: memory, users: ["default", "app"], notifications: nil) }
        #expect(report.notes.count == 2 && report.failure == nil)
        #expect(report.text.contains("allkeys-lru above 100 MiB") && report.text.contains("ACL users app;"))
    }
}
