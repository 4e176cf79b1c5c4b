import KVAdminModel
import KVBase
import KVNodeCore
import KVService
import Testing

@testable import KVOperations

/// Node 4 has the standby replica of group 1, and node 5 that of group 2.
struct StandbyRulesTests {
    private let zero = GroupID.controller
    private let one = GroupID(1)
    private let two = GroupID(2)
    private let four = NodeID(4)
    private let five = NodeID(5)
    private let second: UInt64 = 1_000_000_000

    private var roster: StandbyRoster {
        StandbyRoster(
            index: 3,
            nodes: [four, five],
            groups: [
                zero: [.init(replica: ReplicaID(10), node: four)], one: [.init(replica: ReplicaID(11), node: four)],
                two: [.init(replica: ReplicaID(12), node: five)],
            ],
            coordinator: one
        )
    }

    private func notice(_ group: GroupID, at index: LogIndex, awaiting awaited: GroupID? = nil) -> ProgressNotice {
        let id = ReplicaID(10 + UInt64(group.rawValue))
        let replica = ProgressNotice.Replica(
            group: group,
            id: id,
            prefix: AppliedPrefix(index: index),
            awaited: awaited
        )
        return ProgressNotice(isComplete: false, replicas: [replica])
    }

    private func progress(_ indexes: LogIndex...) -> StandbyProgress {
        var progress = StandbyProgress()
        for (group, index) in zip([zero, one, two], indexes) {
            progress.take(notice(group, at: index), from: group == two ? five : four, roster)
        }
        return progress
    }

    // MARK: Progress

    @Test func `a restarted replica takes nothing back, but a replica that has left does`() {
        var progress = progress(5, 5, 9)
        progress.take(notice(two, at: 0), from: five, roster)
        #expect(progress.has(.entry(two, 9)) && !progress.has(.entry(two, 10)))
        var later = roster
        later.groups[two] = []
        progress.follow(later)
        progress.take(notice(two, at: 9), from: five, later)
        #expect(!progress.has(.entry(two, 1)))
    }

    @Test func `a group counts as applied once the standby has applied its removal`() {
        var (progress, removal) = (progress(5, 5), notice(zero, at: 6))
        #expect(!progress.has(.entry(two, 99)))
        removal.replicas[0].prefix.removedGroups = [two]
        progress.take(removal, from: four, roster)
        #expect(progress.has(.entry(two, 99)) && progress.has(.stage(two, ShardID(0), .init(Epoch(9), .settled))))
    }

    @Test func `a wait is hopeless only if the replica is gone or the cause is lost`() {
        var (progress, roster) = (progress(5, 5, 5), roster)
        func obstacle(bound: LogIndex? = nil, down: NodeID? = nil) -> StandbyProgress.Obstacle {
            progress.obstacle(of: one, awaiting: two, bound: bound, roster) { $0 != down }
        }
        #expect(obstacle(bound: 6) == .slowReplica)
        #expect(obstacle(bound: 5) == .lostCause)
        #expect(obstacle(bound: 5, down: five) == .silentNode(five))
        progress.take(notice(one, at: 5, awaiting: two), from: four, roster)
        progress.take(notice(two, at: 5, awaiting: zero), from: five, roster)
        #expect(obstacle() == .slowReplica)
        progress.take(notice(zero, at: 5, awaiting: one), from: four, roster)
        #expect(obstacle() == .lostCause)
        roster.groups[two]?[0].isLeaving = true
        #expect(obstacle(down: five) == .noReplica)
    }

    // MARK: Samples

    private func replica(_ id: UInt64, term: Term, lead: PollAnswer.Lead? = nil) -> [PollAnswer.Replica] {
        [PollAnswer.Replica(group: one, id: ReplicaID(id), term: term, lead: lead)]
    }

    @Test func `a leader's index counts only with a majority of voters that know no later term`() {
        var sample = CommitSample(askedAt: 1, milliseconds: 1)
        let voters = [1, 2, 3].map { ReplicaID($0) }
        #expect(sample.add(replica(1, term: 4, lead: .init(commitIndex: 20, voters: voters))) == [:])
        #expect(sample.add(replica(11, term: 4)) == [:], "a learner")
        #expect(sample.add(replica(2, term: 5)) == [:])
        #expect(sample.add(replica(3, term: 5, lead: .init(commitIndex: 30, voters: voters))) == [one: 30])
        #expect(sample.missingGroup(of: roster) == zero)
    }

    @Test func `a joint configuration needs both majorities`() {
        var sample = CommitSample(askedAt: 1, milliseconds: 1)
        let lead = PollAnswer.Lead(commitIndex: 20, voters: [ReplicaID(1)], outgoing: [ReplicaID(1), ReplicaID(2)])
        #expect(sample.add(replica(1, term: 4, lead: lead)) == [:])
        #expect(sample.add(replica(2, term: 3)) == [one: 20])
    }

    // MARK: The ledger

    private func point(_ time: UInt64, _ index: LogIndex) -> RecoveryPoint {
        RecoveryPoint(milliseconds: time, indexes: [zero: index, one: index, two: index])
    }

    private var ledger: StandbyLedger {
        var ledger = StandbyLedger(StandbyRecord(cluster: ClusterID(high: 1, low: 2), roster: roster), now: 0)
        ledger.aim(at: point(100, 5), askedAt: 1)
        ledger.advance(progress(5, 5, 5))
        return ledger
    }

    @Test func `the point follows the group that lags most, and never goes back`() {
        var ledger = ledger
        ledger.aim(at: point(300, 9), askedAt: 3)
        ledger.aim(at: point(200, 6), askedAt: 2)
        ledger.advance(progress(9, 9, 8))
        #expect(ledger.record.point?.milliseconds == 100)
        ledger.advance(progress(9, 9, 8), bugs: [.pointIgnoresLaggingGroup])
        #expect(ledger.record.point?.milliseconds == 300)
    }

    @Test func `a standby that is far behind keeps few goals, and among them its next one`() {
        var ledger = ledger
        for time in 10..<1_000 as Range<UInt64> { ledger.aim(at: point(100 + time, time), askedAt: time) }
        #expect(ledger.goals.count <= StandbyLedger.goalsMax && ledger.goals.last?.askedAt == 999)
        ledger.advance(progress(10, 10, 10))
        #expect(ledger.record.point?.milliseconds == 110)
    }

    @Test func `the horizon is the logged time of the newest poll whose entries all groups store`() {
        var (ledger, progress, stored) = (ledger, progress(9, 9, 5), notice(two, at: 5))
        ledger.aim(at: point(200, 7), askedAt: 2, loggedTime: 150)
        ledger.aim(at: point(300, 9), askedAt: 3, loggedTime: 250)
        ledger.advance(progress)
        #expect(ledger.record.horizon == 0)
        stored.replicas[0].storedIndex = 8
        progress.take(stored, from: five, roster)
        ledger.advance(progress)
        #expect(ledger.record.horizon == 150 && ledger.record.point?.milliseconds == 100)
    }

    @Test func `the point stands still while a shard has left one replica and has not reached another`() {
        var (ledger, progress, shard) = (ledger, progress(9), ShardID(3))
        var (source, target) = (notice(one, at: 20), notice(two, at: 9))
        source.replicas[0].prefix.stages = [shard: ShardStage(Epoch(2), .changing)]
        source.replicas[0].prefix.released = [shard]
        progress.take(source, from: four, roster)
        progress.take(target, from: five, roster)
        ledger.aim(at: point(200, 9), askedAt: 2)
        ledger.advance(progress)
        #expect(progress.missingShard() == shard && ledger.record.point?.milliseconds == 100)
        target.replicas[0].prefix.stages = [shard: ShardStage(Epoch(2), .settled)]
        progress.take(target, from: five, roster)
        ledger.advance(progress)
        #expect(ledger.record.point?.milliseconds == 200)
    }

    @Test func `a poll does not count if a leader has committed less than the standby stores`() {
        var sample = CommitSample(askedAt: 1, milliseconds: 1)
        sample.storedIndexes = progress(5, 30).storedIndexes
        _ = sample.add(replica(1, term: 4, lead: .init(commitIndex: 20, voters: [ReplicaID(1)])))
        #expect(sample.regressedGroup(progress(5, 30), roster) == one)
        #expect(sample.regressedGroup(progress(5), roster) == nil, "a recovery of the group has removed that replica")
        sample.storedIndexes = progress(5).storedIndexes
        #expect(sample.regressedGroup(progress(5, 10), roster) == one, "no replica had been heard")
    }

    @Test func `a notice keeps its fields and its bytes`() throws {
        var new = notice(one, at: 5)
        (new.horizon, new.replicas[0].storedIndex, new.replicas[0].hasConflict) = (9, 8, true)
        (new.pointIndexes, new.durablePointIndexes, new.isDispensable) = ([one: 4], [one: 3], true)
        #expect(try ProgressNotice(decoding: new.encoded) == new)
        #expect(new.encoded.starts(with: [0, 1, 1, 11, 5, 0, 0, 0, 0, 0, 9, 8, 1]))
    }

    @Test func `an entry that another node's point covers does not wait again, until a replica leaves`() {
        var (progress, complete) = (progress(5, 5, 5), notice(two, at: 5))
        (complete.isComplete, complete.pointIndexes) = (true, [one: 7])
        progress.take(complete, from: five, roster)
        #expect(progress.hasApplied(7, of: one) && !progress.hasApplied(8, of: one))
        #expect(!progress.has(.entry(one, 7)), "its effects must still wait for it")
        var later = roster
        later.groups[one] = []
        progress.follow(later)
        #expect(!progress.hasApplied(7, of: one))
    }

    @Test func `a doubt ends only with a poll that began after it`() {
        var ledger = ledger
        #expect(ledger.record.doubt == nil)
        ledger.doubt("a snapshot", at: 10)
        ledger.renewDoubt(at: 20)
        for (askedAt, doubt) in [(15, "a snapshot"), (21, nil)] as [(UInt64, String?)] {
            ledger.aim(at: point(100 + askedAt, 5), askedAt: askedAt)
            ledger.advance(progress(5, 5, 5))
            #expect(ledger.record.doubt == doubt)
        }
    }

    @Test func `losing a replica raises a doubt, and voids a point that needed it`() {
        var (ledger, later) = (ledger, roster)
        later.groups[two] = nil
        var early = ledger
        early.adopt(later, on: four, progress(5, 5, 5), at: 10)
        #expect(early.record.doubt?.contains("group 2 was removed") == true)
        var (applied, removal) = (progress(5, 5, 5), notice(zero, at: 6))
        removal.replicas[0].prefix.removedGroups = [two]
        applied.take(removal, from: four, roster)
        ledger.adopt(later, on: four, applied, at: 10)
        #expect(ledger.record.doubt == nil, "the standby has applied the removal")
        later.groups[one] = []
        ledger.adopt(later, on: four, progress(5), at: 10)
        #expect(ledger.record.doubt?.contains("group 1 on node 4") == true && ledger.record.point == nil)
        ledger.advance(progress(5))
        #expect(ledger.record.point == nil)
        ledger.advance(progress(5, 5, 5))
        #expect(ledger.record.point?.milliseconds == 100 && ledger.record.doubt != nil, "a successor has the entries")
    }

    @Test func `a point is not withdrawn before the successor's node has been heard`() {
        var (ledger, later, progress) = (ledger, roster, progress(5, 5, 5))
        later.groups[one] = [.init(replica: ReplicaID(13), node: five)]
        progress.follow(later)
        ledger.adopt(later, on: four, progress, at: 10)
        #expect(ledger.reportedPoint?.milliseconds == 100)
        for index in [4, 5] as [LogIndex] {
            var heard = notice(one, at: index)
            (heard.isComplete, heard.replicas[0].id) = (true, ReplicaID(13))
            progress.take(heard, from: five, later)
            ledger.advance(progress)
            #expect(ledger.reportedPoint?.milliseconds == (index == 5 ? 100 : nil))
        }
    }

    @Test func `a voter that becomes a standby replica raises a doubt once`() {
        var ledger = ledger
        ledger.note(learner: ReplicaID(11), of: one, on: four, at: 10)
        #expect(ledger.record.doubt != nil)
        ledger.note(learner: ReplicaID(11), of: one, on: four, at: 30)
        ledger.aim(at: point(200, 5), askedAt: 20)
        ledger.advance(progress(5, 5, 5))
        #expect(ledger.record.doubt == nil)
    }

    @Test func `the record has a fixed layout, and any damaged byte is noticed`() throws {
        var record = StandbyRecord(cluster: ClusterID(high: 1, low: 2), learners: [one: ReplicaID(11)], doubt: "a")
        record.roster = StandbyRoster(
            index: 3,
            nodes: [four],
            groups: [one: roster.groups[one] ?? []],
            coordinator: one
        )
        record.point = RecoveryPoint(milliseconds: 100, indexes: [one: 5])
        let cluster: [UInt8] = [1, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0]
        let rest: [UInt8] = [3, 1, 4, 1, 1, 1, 11, 4, 0, 1, 1, 1, 11, 1, 97, 1, 100, 1, 1, 5]
        var old: [UInt8] = []
        old.append(littleEndian: CRC32C.checksum([1] + cluster + rest))
        #expect(try StandbyRecord(decoding: old + [1] + cluster + rest) == record)
        (record.horizon, record.conflicts) = (7, [one: .init(text: "b", forkTime: 9)])
        #expect(Array(record.encoded.dropFirst(4)) == [2] + cluster + rest + [7, 1, 1, 1, 98, 9])
        #expect(try StandbyRecord(decoding: record.encoded) == record)
        record.loss = StandbyLoss(groups: [one, two], mayIncludeTablets: true)
        #expect(try StandbyRecord(decoding: record.encoded) == record)
        for position in record.encoded.indices {
            var bytes = record.encoded
            bytes[position] ^= 1
            #expect(throws: DecodingError.self) { try StandbyRecord(decoding: bytes) }
        }
    }

    // MARK: Status and alarms

    @Test func `the status has the newest point, and is consistent only if all nodes say so`() throws {
        var board = StandbyBoard()
        #expect(board.status(at: 0) == nil)
        board.expect([four, five], at: 0)
        board.take(StandbyReport(point: 900, lag: 200), from: four, at: second)
        #expect(board.status(at: second)?.inconsistencyReason == "standby node 5 does not answer")
        board.take(StandbyReport(point: 800, lag: 300), from: five, at: second)
        let status = try #require(board.status(at: 2 * second))
        #expect(status.recoveryPointMs == 900 && status.clockNode == "4" && status.lagMs == 1_200)
        #expect(status.isConsistent && board.alarms(at: 30 * second).isEmpty)
        #expect(board.alarms(at: 31 * second).map(\.alarm) == [.standbyBehind])
    }

    @Test func `the alarms name what holds the standby back`() {
        var board = StandbyBoard()
        board.expect([four], at: 0)
        let report = StandbyReport(point: 1, lag: 40_000, hindrance: "group 2 is slow", inconsistency: "a snapshot")
        board.take(report, from: four, at: 0)
        #expect(board.alarms(at: 0).map(\.alarm) == [.standbyBehind])
        board.take(report, from: four, at: 60 * second)
        let alarms = board.alarms(at: 60 * second)
        #expect(alarms.map(\.alarm) == [.standbyBehind, .standbyInconsistent])
        #expect(alarms.allSatisfy { $0.text.contains("group 2 is slow") })
    }

    @Test func `a node may leave once it says so, or once it alone has been silent for long`() {
        var (board, settings) = (StandbyBoard(), PlacementSettings())
        settings.repairAfterNanoseconds = 5 * second
        func needed(at seconds: UInt64) -> Set<NodeID> {
            let now = seconds * second
            let facts = StandbyDepartures.Facts(nodes: board.presences(at: now), settings: settings)
            return Set(StandbyDepartures().neededNodes(facts).keys)
        }
        board.expect([four, five], at: 0)
        board.take(StandbyReport(), from: four, at: 0)
        board.take(StandbyReport(isNeeded: true), from: five, at: 0)
        #expect(needed(at: 1) == [five] && needed(at: 60) == [four, five])
        for time in 60...64 { board.take(StandbyReport(), from: four, at: UInt64(time) * second) }
        #expect(needed(at: 64) == [five])
        board.take(StandbyReport(), from: four, at: 65 * second)
        #expect(needed(at: 65).isEmpty && needed(at: 90) == [four])
        board.noteConnection(of: five, at: 90 * second)
        #expect(needed(at: 90) == [four, five])
    }

    @Test func `a leaving replica is kept until all nodes that answer release it`() {
        let (settings, old) = (
            PlacementSettings(), StandbyRoster.Seat(replica: ReplicaID(11), node: four, isLeaving: true)
        )
        var seats = [old, .init(replica: ReplicaID(13), node: five)]
        var emptying: Set<NodeID> = []
        func keeps(_ own: StandbyBoard.Presence, _ other: StandbyBoard.Presence) -> Bool {
            let facts = StandbyDepartures.Facts(
                nodes: [four: own, five: other],
                emptying: emptying,
                settings: settings
            )
            return StandbyDepartures.neededSeats(among: seats, of: one, facts) == [old]
        }
        let needs = StandbyBoard.Presence.answering(StandbyReport(releasedReplicas: [:]))
        let releases = StandbyBoard.Presence.answering(StandbyReport(releasedReplicas: [one: [old.replica]]))
        let dead = StandbyBoard.Presence.silent(alone: settings.repairAfterNanoseconds)
        #expect(keeps(releases, needs) && !keeps(releases, releases))
        #expect(!keeps(releases, .answering(StandbyReport())), "an earlier release asks for nothing")
        #expect(keeps(.silent(alone: 0), needs) && keeps(.silent(alone: 0), .silent(alone: 0)))
        #expect(!keeps(dead, needs) && keeps(needs, dead))
        emptying = [four]
        #expect(!keeps(.silent(alone: settings.patienceNanoseconds), needs))
        seats = [old]
        #expect(!keeps(needs, needs), "no replica would take over")
    }

    @Test(arguments: [nil, [:], [GroupID(1): [ReplicaID(11)]]] as [[GroupID: [ReplicaID]]?])
    func `a poll keeps its fields`(released: [GroupID: [ReplicaID]]?) throws {
        var new = StandbyPoll(rosterIndex: 3, report: StandbyReport(point: 9, lag: 2))
        (new.report.conflict, new.report.isNeeded, new.report.releasedReplicas) = ("a", true, released)
        #expect(try StandbyPoll(decoding: new.encoded) == new)
    }

    // MARK: Settling

    private func answer(_ node: NodeID, _ indexes: [GroupID: LogIndex], commit: LogIndex = 9) -> CutAnswer {
        let replicas = indexes.sorted { $0.key < $1.key }.map {
            SettledStandby.Replica(
                group: $0.key,
                node: node,
                id: ReplicaID(1),
                appliedIndex: $0.value,
                commitIndex: commit,
                appliedTime: 0
            )
        }
        let heard: [GroupID: LogIndex] = [zero: 6, one: 5, two: 5]
        return CutAnswer(
            replicas: replicas,
            announced: indexes,
            heard: heard,
            groups: [zero, one, two],
            point: point(100, 5),
            horizon: 0
        )
    }

    @Test func `the cut is final after two equal rounds in which every node has heard the others`() throws {
        var settling = Settling([four, five])
        let answers = [four: answer(four, [zero: 5, one: 5]), five: answer(five, [zero: 6, two: 5])]
        var deaf = answers
        deaf[four]?.heard[two] = 4
        let results = [deaf, deaf, answers].map { settling.take($0) }
        #expect(results[0] == nil && results[1] == nil)
        let cut = try #require(results[2])
        #expect(cut.isFinal && cut.inconsistency == nil && cut.point?.milliseconds == 100)
        #expect(cut.groups.map(\.node) == [five, four, five] && cut.spares.map(\.node) == [four])
    }

    @Test func `the cut does not wait for a node without data to hear the others`() {
        var settling = Settling([four, five])
        var full = answer(four, [zero: 5, one: 5, two: 5])
        (full.heard, full.horizon) = ([zero: 5, one: 5, two: 5], 7)
        let answers = [four: full, five: CutAnswer(horizon: 0)]
        #expect((0..<2).map { _ in settling.take(answers)?.isFinal } == [nil, true])
    }

    @Test func `a silent node leaves the cut without its groups and without a point`() throws {
        var settling = Settling([four, five])
        let results = (0..<2).map { _ in settling.take([four: answer(four, [zero: 5, one: 5])]) }
        let cut = try #require(results[1])
        #expect(cut.silentNodes == [five] && cut.missingGroups == [two] && cut.point == nil && cut.inconsistency != nil)
    }

    @Test func `settling reports a long backlog instead of waiting for its end`() {
        var settling = Settling([four])
        let results = (0...LogIndex(Settling.applyingRoundsMax)).compactMap { round in
            settling.take([four: answer(four, [zero: 5, one: round, two: 5], commit: 1_000_000)])
        }
        #expect(results.map(\.isApplying) == [true] && results.first?.isFinal == false)
    }

    @Test func `settling ends while the main site keeps writing, and while a replica is stuck`() {
        for isStuck in [false, true] {
            var settling = Settling([four])
            let results = (0...LogIndex(Settling.stuckRoundsMax)).compactMap { round in
                var answer = answer(four, [zero: 5, one: 5, two: 5], commit: isStuck ? 9 : round)
                answer.isAtRest = !isStuck
                return settling.take([four: answer])
            }
            #expect(results.first?.isFinal == false)
            #expect(results.first?.inconsistency?.contains(isStuck ? "cannot finish" : "still receives") == true)
        }
    }
}
