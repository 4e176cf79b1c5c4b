import KVBase
import Testing

@testable import KVRedisCommands

struct SequencePlanTests {
    /// Each word is a command: a letter for its kind, and then its group, `c` for the coordinator or `*` for several.
    ///
    /// The kinds are read, write, pop, script, message, and `x` for a command that cannot join.
    private func plan(_ line: String, count: Int? = nil, waitsMax: Int? = nil) -> SequencePlan? {
        let jobs = line.split(separator: " ").map { job($0) }
        return SequencePlan(count: count ?? jobs.count, waitsMax: waitsMax) { jobs[$0] }
    }

    private func job(_ word: Substring) -> SequencePlan.Job? {
        let group = UInt32(word.dropFirst())
        var place: SequencePlan.Place = word.hasSuffix("c") ? .coordinator : .scattered
        if let group { place = .group(GroupID(group)) }
        switch String(word.prefix(1)) {
        case "r": return SequencePlan.Job(kind: .read, place: place, mayOvertake: group != nil)
        case "w": return SequencePlan.Job(kind: .write, place: place, mayOvertake: group != nil)
        case "p": return SequencePlan.Job(kind: .write, place: place, mayOvertake: true, mayReturnRemoved: true)
        case "s": return SequencePlan.Job(kind: .alone, place: place, mayPublishAtLeader: true)
        case "m": return SequencePlan.Job(kind: .message, place: place, publishesHere: true)
        default: return nil
        }
    }

    @Test(arguments: ["s1", "r1 r1 r1", "w1 w2 w1", "r1 w1", "w1 m", "m w1 r1", "x s1 s1", "w* r1 w1", "s1 s2 s1"])
    func `no sequence is formed unless it saves waits`(line: String) {
        #expect(plan(line) == nil)
    }

    @Test(arguments: [
        ("w1 r1", 2), ("r1 w1 r1", 3), ("s1 s1", 2), ("w1 m w1 m", 4), ("s1 r1 p1", 3), ("s1 s1 x s1", 2),
        ("s1 w1 w2 w1", 2), ("s1 s1 sc", 2), ("w1 r1 r*", 2), ("s1 m w1 s1", 3),
    ])
    func `a group gets the commands up to the first that cannot follow`(line: String, count: Int) throws {
        let found = try #require(plan(line))
        #expect(found.parts == [Array(0..<count)])
        #expect(found.target == .groups)
    }

    @Test(arguments: ["w1", "s1", "w*"])
    func `the coordinator gets reads, but no write that does not need it`(write: String) throws {
        let found = try #require(plan("sc r1 r* sc \(write) sc"))
        #expect(found.parts == [[0, 1, 2, 3]])
        #expect(found.target == .coordinator)
    }

    @Test(arguments: [
        ("s1 s2 s1 s2 s1 s2 s1", 7), ("s1 s1 s2 s1 s2 s1 s2 s3 x s1", 8), ("w1 sc w2 sc", 4),
        ("w* r* w* r* w* r* w*", 7), ("w1 m w2 m w1 m w2 m w1 m w2 m w1 m s1", 14),
    ])
    func `the coordinator is offered commands that would wait too often`(line: String, count: Int) throws {
        let found = try #require(plan(line, waitsMax: 6))
        #expect(found.parts == [Array(0..<count)])
        #expect(found.target == .coordinatorIfFree)
    }

    @Test(arguments: [
        "s1 s2 s3 s4", "s1 s2 s1 s2 s1 s2", "s1 s1 s1 s1 s2 s2 s2 s2", "w1 r2 w3 r1 w2 r3 w1 r2", "sc sc sc sc",
        "s1 s2 s1 x s2 s1 s2 s1", "s1 w1 w2 w1 w2 w1 w2 w1 w2",
        String(repeating: "s1 ", count: 60) + "s2 s1 s2 s1 s2 s1 s2 s1",
    ])
    func `commands that wait only a few times are not offered to the coordinator`(line: String) {
        #expect(plan(line, waitsMax: 6) == plan(line))
    }

    @Test func `the coordinator is offered at most the commands of one round`() throws {
        let found = try #require(plan(String(repeating: "s1 s2 ", count: 600), waitsMax: 6))
        #expect(found.parts == [Array(0..<1_024)])
    }

    @Test(arguments: ["", "s1", "m w1", "p2"])
    func `commands are divided by group while they may overtake each other`(rest: String) throws {
        let found = try #require(plan("w1 p2 r1 r3 r2 \(rest)"))
        #expect(found.parts == [[0, 2], [1, 4], [3]])
    }

    @Test(arguments: [("r1", 64, 66), ("r1", 65, 2), ("w1", 65, 2), ("s1", 65, 67)])
    func `a long run of reads or writes stays a batch`(word: String, length: Int, count: Int) throws {
        let found = try #require(plan("s1 s1" + String(repeating: " \(word)", count: length)))
        #expect(found.parts == [Array(0..<count)])
    }

    @Test func `a sequence has at most the given length`() throws {
        let found = try #require(plan("s1 s1 s1", count: 2))
        #expect(found.parts == [[0, 1]])
    }
}
