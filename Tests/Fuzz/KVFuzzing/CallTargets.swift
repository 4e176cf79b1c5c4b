import KVAdminModel
import KVBase
import KVPlacement
import KVRaft
import KVReplication
import KVRequests
import KVService

@testable import KVAdminHTTP
@testable import KVNodeCore
@testable import KVOperations
@testable import KVRedisCommands
@testable import KVRouting

/// The payloads of calls between nodes.
enum CallTargets {
    static let all = [FuzzTarget(name: "peer-call", seeds: seeds) { read(Array($0)) }]

    /// Every decoder gets every input.
    private static func read(_ payload: [UInt8]) {
        roundTrip(payload, LeaderClaims.init(decoding:), \.encoded)
        roundTrip(payload, ShardQuery.init(decoding:), \.encoded)
        roundTrip(payload, ShardFindings.init(decoding:), \.encoded)
        roundTrip(payload, SurvivingReplica.init(decoding:), \.encoded)
        roundTrip(payload, NodeSurvey.init(decoding:), \.encoded)
        roundTrip(payload, RecoveryOrder.init(decoding:), \.encoded)
        roundTrip(payload, RecoveryRecord.init(decoding:), \.encoded)
        roundTrip(payload, RelayedRequest.init(decoding:), \.encoded)
        roundTrip(payload, RelayedResponse.init(decoding:), \.encoded)
        roundTrip(payload, NodeReport.init(decoding:), \.encoded)
        roundTrip(payload, ClusterPlacement.init(decoding:), \.encoded)
        roundTrip(payload, NodeSummary.init(decoding:), \.encoded)
        roundTrip(payload, ProgressNotice.init(decoding:), \.encoded)
        roundTrip(payload, StandbyPoll.init(decoding:), \.encoded)
        roundTrip(payload, PollAnswer.init(decoding:), \.encoded)
        roundTrip(payload, HistoryCheck.init(decoding:), \.encoded)
        roundTrip(payload, HistoryCheck.Answer.init(decoding:), \.encoded)
        roundTrip(payload, CutAnswer.init(decoding:), \.encoded)
        roundTrip(withChecksum(payload), StandbyRecord.init(decoding:), \.encoded)
        roundTrip(payload, AnswerNotice.init(decoding:), \.encoded)
        roundTrip(payload, SentinelNotice.init(decoding:), \.encoded)
        roundTrip(payload, WaitOrder.init(decoding:), \.encoded)
        roundTrip(payload, ClientOrder.init(decoding:), \.encoded)
        roundTrip(payload, { try ClientAnswer.decode($0, from: NodeID(1)) }, \.encoded)
        roundTrip(payload, WaitAnswer.init(decoding:), \.encoded)
        roundTrip(payload, HistoryReport.init(decoding:), \.encoded)
        roundTrip(payload, ChangeRead.init(decoding:), \.encoded)
        roundTrip(payload, [ShardChanges].init(decoding:), \.encoded)
        consume(try? LeadershipRequest(decoding: payload))
        consume(try? SilenceNotice(decoding: payload))
        consume(try? Introduction(decoding: payload))
        receiveMessages(payload)
        readWaitingRequests(payload)
    }

    /// Decoding a `WaitOrder` checks only the first byte of its requests; the leader reads the rest later.
    private static func readWaitingRequests(_ payload: [UInt8]) {
        for source in (try? WaitOrder(decoding: payload))?.sources ?? [] {
            consume(CollectionCommand(ofProbe: source.probe))
            for request in [source.probe, source.take] { consume(RequestBatch(waiting: [request], .linearizable)) }
        }
    }

    private static func seeds() -> [[UInt8]] {
        let shards = [ShardID(1), ShardID(300)]
        let row = ScanPage.Row(key: [1, 2], value: [3], version: 4, expiresAt: 5)
        var longRow = ScanPage.Row(key: [1, 3], value: [], version: 4, expiresAt: 0)
        longRow.omittedValueBytes = 1 << 28
        var census = KeyCensus()
        census.add(KeyCensus.Count(expiresAt: 5_000), toDatabase: 3)
        return [
            ShardQuery(scan: nil, consistency: .stale, shards: shards, censusPrefix: [1]).encoded,
            ShardFindings(shards, census: census).encoded,
            RelayedRequest(method: "PUT", target: "/a", user: "u", address: "h", requestID: "1", body: [1]).encoded,
            RelayedResponse(status: 200, contentType: "text/plain", body: [1]).encoded,
            LeaderClaims([GroupID(1): 2, GroupID(3): 400]).encoded,
            ShardQuery(scan: ScanRequest(start: [1], end: [2]), consistency: .linearizable, shards: shards).encoded,
            ShardFindings(shards, page: ScanPage(rows: [row, longRow], hasMore: true)).encoded,
            AnswerNotice(renewed: [256, .min], released: [512]).encoded,
            SentinelNotice(availability: .ready, master: NodeID(300), hasClients: true).encoded,
            messageSeed(), [7, 3, 7, 10, 20, 100, 5],
        ] + recoverySeeds() + placementSeeds() + waitSeeds() + clientSeeds() + standbySeeds()
            + ChangeFeedTargets.callSeeds()
    }

    private static func recoverySeeds() -> [[UInt8]] {
        var record = RecoveryRecord(cluster: ClusterID(high: 1, low: 2))
        var plan = RecoveryPlan(
            cluster: record.cluster,
            steps: [NodeID(1): [GroupID(2): .init(standsAlone: true, end: 9)]]
        )
        plan.commands = [[8, 13]]
        (record.ballot, record.survivors, record.plan) = (300, [NodeID(1)], plan)
        var survey = NodeSurvey(node: NodeID(1), incarnation: Incarnation(7), record: record)
        let summary = SurvivingReplica(
            replica: ReplicaID(1),
            condition: .usable,
            lastTerm: 2,
            lastIndex: 3,
            lastMilliseconds: 4,
            configuration: Configuration(voters: [ReplicaID(1)])
        )
        var replica = ReplicaSurvey(summary: summary, tablets: [ShardID(1): .init(epoch: Epoch(2), slots: 5..<9)])
        replica.standbyIndex = 3
        survey.replicas[GroupID(2)] = replica
        survey.copies = [TabletCopy(shard: ShardID(1), version: .init(epoch: Epoch(2), index: 7), markedSlots: 5..<9)]
        survey.replicas[GroupID(2)]?.termStarts = .init(numbers: [2, 3, 4, 1])
        return [record.encoded, survey.encoded, RecoveryOrder.prepare(plan).encoded]
    }

    /// Lets the fuzzer get past the checksum of the standby's file.
    private static func withChecksum(_ body: [UInt8]) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: CRC32C.checksum(body))
        return bytes + body
    }

    private static func standbySeeds() -> [[UInt8]] {
        let (group, id, node) = (GroupID(2), ReplicaID(300), NodeID(4))
        let roster = StandbyRoster(index: 9, nodes: [node], groups: [group: [.init(replica: id, node: node)]])
        let point = RecoveryPoint(milliseconds: 5_000, indexes: [group: 7])
        let prefix = AppliedPrefix(index: 7, stages: [ShardID(1): .init(Epoch(2), .settled)], removedGroups: [group])
        let leader = PollAnswer.Replica(group: group, id: id, term: 3, lead: .init(commitIndex: 7, voters: [id]))
        let cut = SettledStandby.Replica(
            group: group,
            node: node,
            id: id,
            appliedIndex: 7,
            commitIndex: 8,
            appliedTime: 9
        )
        let record = StandbyRecord(
            cluster: ClusterID(high: 1, low: 2),
            roster: roster,
            learners: [group: id],
            point: point
        )
        return [
            ProgressNotice(isComplete: true, replicas: [.init(group: group, id: id, prefix: prefix, awaited: group)])
                .encoded,
            StandbyPoll(rosterIndex: 9, report: StandbyReport(point: 5_000, lag: 3, inconsistency: "a")).encoded,
            PollAnswer(roster: roster, replicas: [leader]).encoded,
            CutAnswer(replicas: [cut], announced: [group: 7], groups: [group], doubt: "a", point: point).encoded,
            Array(record.encoded.dropFirst(4)),
            HistoryCheck(
                group: group,
                replica: id,
                term: 3,
                index: 7,
                entryTerm: 3,
                fingerprint: .init(time: 9, checksum: 1)
            ).encoded,
        ]
    }

    /// Checks that the hub is empty again once a peer is gone, regardless of what the peer sent.
    private static func receiveMessages(_ payload: [UInt8]) {
        let hub = MessageHub()
        let peer = hub.attach(isPeer: true) {}
        payload.withUnsafeBytes { try? hub.receive($0, from: peer) }
        hub.detach(peer)
        require(Subscription.Kind.allCases.allSatisfy { hub.nameCount(of: $0) == 0 }, "a lost peer has subscribers")
        require(!hub.wantsKeyEvents, "a lost peer still listens for events")
    }

    private static func messageSeed() -> [UInt8] {
        var bytes: [UInt8] = []
        Array("__key*".utf8).withUnsafeBytes { name in
            let records: [MessageRecord] = [
                .restart, .interest(Subscription(.pattern, Array(name)), count: 2), .interest(.changes, count: 1),
                .message(.channel, channel: name, payload: name), .changed(name), .allChanged, .written(name, by: 300),
            ]
            for record in records { record.append(to: &bytes) }
        }
        return bytes + [5, 1, 0xff, 0x1f]
    }

    private static func clientSeeds() -> [[UInt8]] {
        let choice = ClientChoice(ids: [1, 300], kind: .pubsub, address: "a:1", user: "app", ageSecondsMin: 5)
        let orders: [ClientOrder] = [
            .kill(choice), .unblock(choice, isError: true), .pause(.write, milliseconds: 9),
            .invalidate(choice, [.all, .keys([[1], []])]),
        ]
        return orders.map(\.encoded) + [ClientAnswer(count: 1, lines: "id=1").encoded]
    }

    private static func waitSeeds() -> [[UInt8]] {
        var batch = RequestBatch()
        batch.collection(.llen, [[1]], tag: 0)
        batch.collection(.rpoplpush, [[1], [2]], tag: 0)
        batch.makeLastSpanSlots()
        let writer = Writer(node: NodeID(1), client: 300)
        let order = WaitOrder(
            group: GroupID(1),
            claim: ClaimStamp(client: 2, sequence: 300),
            since: 4,
            holdMilliseconds: 500,
            flags: .isFirst,
            sources: [BlockingRequest.Source(key: [1], batch)],
            writers: Writers(sole: writer, byKey: [[1]: writer], waitingNodes: [NodeID(2)])
        )
        let answers: [WaitAnswer] = [
            .signal, .reply(.success(OwnedReply(.result, value: [1]))), .reply(.failure(.wrongType)),
        ]
        return [order.encoded] + answers.map(\.encoded)
    }

    private static func placementSeeds() -> [[UInt8]] {
        var (report, status) = (NodeReport(), ClusterPlacement())
        report.groups = [GroupReport(id: GroupID(1), leader: NodeID(2), term: 3)]
        report.groups[0].replicas = [.init(id: ReplicaID(4), node: NodeID(2), role: .voter)]
        report.groups[0].shardBytes = [ShardID(5): 600]
        (report.groups[0].servedCost, report.foreignBytes) = (700, [ShardID(5): 300])
        status.nodes = [.init(id: NodeID(1))]
        status.groups = [.init(id: GroupID(1))]
        status.steps = [PlacementStep(.move, GroupID(1), from: NodeID(1), to: NodeID(2)).report]
        status.goals = [.init(.zones, isMet: true, "ok")]
        status.waiting = [.init(.bytes, isBlocked: false, "later")]
        var summary = NodeSummary()
        summary.process.latencyCounts = [1, 300]
        summary.alarms = [.init(name: "disk_low", text: "free some space")]
        summary.slowRequests = [.init(finishedAt: 1, operation: "put", key: "k", microseconds: 2, stage: "sync")]
        summary.slowRequests[0].user = "ann"
        return [report.encoded, status.encoded, summary.encoded]
    }

    /// If the payload decodes, the value must survive being encoded and decoded again.
    private static func roundTrip<Value: Equatable>(
        _ payload: [UInt8],
        _ decode: ([UInt8]) throws -> Value,
        _ encode: (Value) -> [UInt8]
    ) {
        guard let value = try? decode(payload) else { return }
        require((try? decode(encode(value))) == value, "\(value) changes when it is sent again")
    }
}
