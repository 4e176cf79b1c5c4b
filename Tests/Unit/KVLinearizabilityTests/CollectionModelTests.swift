import KVLinearizability
import Testing

@Suite struct CollectionModelTests {
    /// A call with its start time, end time and reply; a nil reply means that the outcome is unknown.
    private typealias Line<Call> = (from: UInt64, to: UInt64, call: Call, reply: CollectionReply?)

    private func holds<Model: CollectionModel>(_ model: Model, _ lines: [Line<Model.Call>]) -> Bool {
        let history = lines.enumerated().map { process, line in
            HistoryOperation<Model.Call, CollectionReply>(
                process: process,
                key: "k",
                call: line.call,
                invokedAt: line.from,
                outcome: line.reply.map { .completed(at: line.to, $0) } ?? .unknown
            )
        }
        return LinearizabilityChecker(model).check(history).isLinearizable
    }

    /// Checks that these replies are accepted one after the other, and that no other reply is accepted at any position.
    private func expectOnly<Model: CollectionModel>(_ model: Model, _ dialogue: [(Model.Call, CollectionReply)]) {
        let lines: [Line<Model.Call>] = dialogue.enumerated().map { (UInt64(2 * $0), UInt64(2 * $0 + 1), $1.0, $1.1) }
        #expect(holds(model, lines))
        for index in lines.indices {
            for wrong in Set(dialogue.map(\.1)) where wrong != lines[index].reply {
                var changed = lines
                changed[index].reply = wrong
                #expect(!holds(model, changed), "\(lines[index].call) at \(index) may not return \(wrong)")
            }
        }
    }

    @Test func `a field answers as Redis does`() {
        expectOnly(
            HashFieldModel(),
            [
                (.get, .null), (.delete, .integer(0)), (.increment(4), .integer(4)), (.setIfAbsent(9), .integer(0)),
                (.get, .text("4")), (.set(7), .integer(0)), (.increment(-2), .integer(5)), (.delete, .integer(1)),
                (.setIfAbsent(9), .integer(1)), (.get, .text("9")), (.delete, .integer(1)), (.set(1), .integer(1)),
            ]
        )
    }

    @Test func `a set answers as Redis does`() {
        expectOnly(
            SetModel(),
            [
                (.members, .list([])), (.add(["a", "b", "a"]), .integer(2)), (.add(["b", "c"]), .integer(1)),
                (.count, .integer(3)), (.remove(["a", "x"]), .integer(1)), (.contains("a"), .integer(0)),
                (.contains("b"), .integer(1)), (.members, .list([.text("b"), .text("c")])), (.clear, .integer(1)),
                (.clear, .integer(0)), (.count, .integer(0)),
            ]
        )
    }

    @Test func `a sorted set answers as Redis does`() {
        expectOnly(
            SortedSetModel(),
            [
                (.popMin, .list([])), (.add(["b", "a"], score: 2), .integer(2)), (.rank("b"), .integer(1)),
                (.increment("c", by: 1.5), .score(1.5)), (.add(["a"], score: 3), .integer(0)), (.count, .integer(3)),
                (.popMin, .list([.text("c"), .score(1.5)])), (.score("c"), .null), (.rank("c"), .null),
                (.range, .list([.text("b"), .score(2), .text("a"), .score(3)])), (.increment("b", by: 2), .score(4)),
                (.rank("a"), .integer(0)), (.remove("a"), .integer(1)), (.remove("a"), .integer(0)),
                (.score("b"), .score(4)), (.clear, .integer(1)), (.clear, .integer(0)),
            ]
        )
    }

    @Test func `concurrent increments of a field take effect in either order, but none is lost`() {
        #expect(holds(HashFieldModel(), [(1, 4, .increment(1), .integer(3)), (2, 3, .increment(2), .integer(2))]))
        #expect(!holds(HashFieldModel(), [(1, 4, .increment(1), .integer(1)), (2, 3, .increment(2), .integer(2))]))
    }

    @Test(arguments: [(CollectionReply.null, true), (.text("5"), true), (.text("10"), false)])
    func `an increment without an answer takes effect at most once`(seen: CollectionReply, isValid: Bool) {
        #expect(holds(HashFieldModel(), [(1, 0, .increment(5), nil), (2, 3, .get, seen)]) == isValid)
    }

    @Test(arguments: [([], true), (["a", "b"], true), (["b", "a"], true), (["a"], false), (["a", "b", "b"], false)])
    func `members that are added together appear together, in any order`(seen: [String], isValid: Bool) {
        let listing = CollectionReply.list(seen.map { .text($0) })
        #expect(holds(SetModel(), [(1, 4, .add(["a", "b"]), .integer(2)), (2, 3, .members, listing)]) == isValid)
    }

    @Test(arguments: [("a", false), ("b", true)])
    func `concurrent pops take different members`(second: String, isValid: Bool) {
        let lines: [Line<SortedSetModel.Call>] = [
            (1, 2, .add(["a", "b"], score: 1), .integer(2)),
            (3, 6, .popMin, .list([.text(second), .score(1)])),
            (4, 5, .popMin, .list([.text("a"), .score(1)])),
        ]
        #expect(holds(SortedSetModel(), lines) == isValid)
    }

    @Test func `a write that repeats a score may still come after a concurrent write`() {
        let lines: [Line<SortedSetModel.Call>] = [
            (1, 2, .add(["a"], score: 1), .integer(1)),
            (3, 6, .add(["a"], score: 1), .integer(0)),
            (4, 5, .add(["a"], score: 2), .integer(0)),
            (7, 8, .score("a"), .score(1)),
        ]
        #expect(holds(SortedSetModel(), lines))
    }
}
