import KVBase
import KVRequests
import KVScript
import Testing

@testable import KVRedisCommands

@Suite struct `where a script runs` {
    private let key = Array("{a}1".utf8)
    private let other = Array("{b}1".utf8)
    private let tooLong = ScriptPlacement.RunEnd.exhausted("ERR limit", mayRunLonger: true)
    private let script: CachedScript

    init() throws { script = try CachedScript(Array("return 1".utf8)) }

    private func start(
        _ keys: [[UInt8]],
        _ history: ScriptPlacement.History = .init(),
        isUpgraded: Bool = true,
        prefersHere: Bool = false
    ) -> ScriptPlacement.Place {
        var placement = ScriptPlacement(keyCount: keys.count)
        let order = ScriptOrder(
            script: script,
            words: ScriptWords(keys: keys, arguments: [other]),
            isReadOnly: false,
            database: .first,
            isRESP3: false,
            isOfOneSlot: false
        )
        return placement.start(history, isUpgraded: isUpgraded, prefersHere: prefersHere, slot: order.commonSlot)
    }

    private func steps(
        _ keys: [[UInt8]],
        after ends: ScriptPlacement.RunEnd...,
        hasGuessed: Bool = false,
        isUpgraded: Bool = true
    ) -> [ScriptPlacement.Step] {
        var placement = ScriptPlacement(keyCount: keys.count)
        return ends.map { placement.step(after: $0, hasGuessed: hasGuessed, isUpgraded: isUpgraded) }
    }

    @Test func `a script starts here only with up to 1024 keys of one slot`() {
        #expect(start([]) == .hereWithoutKeys)
        #expect(start(Array(repeating: key, count: 1_024)) == .here(Slot(key: key)))
        #expect(start(Array(repeating: key, count: 1_025)) == .leader)
        #expect(start([key, other]) == .leader)
        #expect(start([key, other, other]) == .leader)
    }

    @Test func `a script that moved before starts at a leader that accepts scripts`() {
        #expect(start([key], .init(neededLeader: true), prefersHere: true) == .leader)
        #expect(start([key], .init(neededLeader: true), isUpgraded: false) == .here(Slot(key: key)))
        #expect(start([key], .init(preferredLeader: true)) == .leader)
        #expect(start([key], .init(preferredLeader: true), isUpgraded: false) == .here(Slot(key: key)))
        #expect(start([key], .init(preferredLeader: true), prefersHere: true) == .here(Slot(key: key)))
    }

    @Test(arguments: [true, false], [true, false])
    func `a script that writes moves to the leader, unless it has to commit here`(isUpgraded: Bool, prefersHere: Bool) {
        var placement = ScriptPlacement(keyCount: 1)
        _ = placement.start(.init(), isUpgraded: isUpgraded, prefersHere: prefersHere, slot: Slot(key: key))
        let moves = [0, 1].map { placement.move(forChangedBytes: $0) != nil }
        #expect(moves == [false, isUpgraded && !prefersHere])
    }

    @Test func `a long script gets the thread once, and not after a guess`() {
        let move = ScriptPlacement.Step.move(.init(key: nil, isPreference: true))
        #expect(steps([key], after: tooLong, tooLong) == [.runOnThread, move])
        #expect(steps([key], after: tooLong, hasGuessed: true) == [move])
    }

    @Test func `a failure is final only if no key was guessed`() {
        let limit = ScriptPlacement.RunEnd.exhausted("ERR b", mayRunLonger: false)
        #expect(steps([key], after: .failed("ERR a"), limit) == [.fail("ERR a"), .failAtLimit("ERR b")])
        #expect(steps([key], after: .failed("ERR a"), limit, hasGuessed: true) == [.readAgain, .readAgain])
    }

    @Test func `the first named key chooses the leader, or else the key that was needed`() {
        #expect(steps([key], after: .interrupted(.needsLeader(other))) == [.move(.init(key: nil, isPreference: false))])
        #expect(steps([], after: .interrupted(.needsLeader(other))) == [.move(.init(key: other, isPreference: false))])
    }

    @Test func `an answer without room waits if the script can be repeated`() {
        let large = ScriptPlacement.RunEnd.answered(hasRoom: false)
        #expect(steps([key], after: .answered(hasRoom: true)) == [.commit])
        #expect(steps([], after: large) == [.waitForRoom(then: .hereWithoutKeys)])
        #expect(steps([key], after: large) == [.waitForRoom(then: .leader)])
        #expect(steps([key], after: large, isUpgraded: false) == [.commit])
        #expect(steps([key], after: tooLong, large) == [.runOnThread, .commit])
    }

    @Test func `a collection moves a script to the leader only once`() {
        var placement = ScriptPlacement(keyCount: 1)
        let moves = [ServiceError(.timeout, ""), .wrongType, .wrongType].map { placement.move(after: $0) }
        #expect(moves == [nil, .init(key: nil, isPreference: false), nil])
    }

    @Test func `changes that exceed a transaction move to the leader`() {
        var placement = ScriptPlacement(keyCount: 1)
        let moves = [0, 1].map { placement.move(forChangedBytes: Limits.valueBytesMax + $0) }
        #expect(moves == [nil, .init(key: nil, isPreference: true)])
    }

    @Test func `a script fails at its thousandth conflict`() {
        var placement = ScriptPlacement(keyCount: 1)
        let last = (1...2_000).first { _ in placement.failureAfterConflict() != nil }
        #expect(last == 1_000)
    }

    @Test(arguments: [0, 1]) func `a script with very many arguments starts at the leader`(keyCount: Int) {
        var placement = ScriptPlacement(keyCount: keyCount, argumentCount: 20_000)
        let place = placement.start(.init(), isUpgraded: true, prefersHere: true, slot: Slot(rawValue: 1))
        #expect(place == .leader)
    }
}
