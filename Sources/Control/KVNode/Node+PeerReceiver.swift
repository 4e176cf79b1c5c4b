package import KVBase
import KVNodeCore
import KVOperations
import KVReplication
import KVRouting
package import KVTransport

extension Node: PeerReceiver {
    package func peerConnected(_ hello: PeerHello) {
        assert(core.home.isCurrentOrIdle)
        core.peers.noteConnected(hello)
        core.cluster.shareLayout()
        control.clockKeeper.compareClocks()
        core.log.info("peer connected", metadata: ["peer": "\(hello.node)"])
        control.membership.formIfComplete()
        control.membership.introduceMembers(to: hello.node)
        control.standby.peerConnected(hello.node)
        core.leaders.announceLeaders(to: hello.node)
        requests.messageRelay.updateMessageLink(to: hello.node)
        requests.router.retryWaiting()
        core.turnEnd.ask()
    }

    package func peerDisconnected(_ node: NodeID, closedByPeer: Bool) {
        assert(core.home.isCurrentOrIdle)
        guard core.peers.noteDisconnected(node) else { return }
        control.clockKeeper.forgetClock(of: node)
        core.log.info("peer disconnected", metadata: ["peer": "\(node)", "closedByPeer": "\(closedByPeer)"])
        core.cluster.shareLayout()
        requests.router.failProxies(to: node)
        requests.proxyServer.peerDisconnected(node)
        noteClaims(LeaderClaims(), of: node)
        requests.messageRelay.updateMessageLink(to: node)
        core.calls.failCalls(to: node)
        control.sentinel.peerDisconnected(node)
        control.clusterRecoverer.peerDisconnected(node)
        control.standby.peerDisconnected(node)
        requests.waitServer.dismissWaiters { $1 == node }
        for group in core.groups.sorted {
            if closedByPeer { group.leaderConnectionClosed(node) }
            group.peerUnreachable(node)
        }
        core.turnEnd.ask()
    }

    package func receive(_ messages: [PeerMessage], from node: NodeID) {
        assert(core.home.isCurrentOrIdle)
        for message in messages {
            switch message {
            case .raft(let group, let message):
                guard core.lifecycle.isFormed, let replica = core.groups[group] else { continue }
                replica.receive(message, from: node)
            case .requests(let forwarded): requests.proxyServer.serve(forwarded, from: node)
            case .replies(let replies): requests.router.receive(replies, from: node)
            case .snapshotChunk(let chunk): core.snapshots.receive(chunk, from: node)
            case .snapshotProgress(let progress): core.snapshots.receive(progress, from: node)
            case .call(let call): core.calls.receive(call, from: node)
            }
        }
    }

    /// Passes a question or a notice to the handler of its topic, on the home scheduler.
    ///
    /// The handler of a question calls `reply` once, from any thread, or throws. For a notice, `reply` does nothing.
    func handle(_ topic: PeerTopic, _ payload: [UInt8], from node: NodeID, reply: @escaping CallCompletion) throws {
        switch topic {
        case .leaders: noteClaims(try LeaderClaims(decoding: payload), of: node)
        case .shardQuery, .census:
            requests.scans.readAvailableShards(try ShardQuery(decoding: payload)) { reply($0.map(\.encoded)) }
        case .changes: requests.changeReader.readChanges(try ChangeRead(decoding: payload)) { reply($0.map(\.encoded)) }
        case .messages: requests.messageLinks.receive(payload, from: node, reply: reply)
        case .relayedMessages: try requests.messageRelay.receive(payload, from: node, reply: reply)
        case .fact: try core.controllerClient.proposeFact(payload)
        case .leadership: control.leadership.handOverIfFit(try LeadershipRequest(decoding: payload))
        case .introduction: control.membership.meet(try Introduction(decoding: payload))
        case .silence: control.sleepWatch.suspect(try SilenceNotice(decoding: payload).node)
        case .summary: reply(.success(control.overview.makeSummary(version: payload.first ?? 0).encoded))
        case .sentinel: control.sentinel.receive(try SentinelNotice(decoding: payload), from: node)
        case .report: reply(.success(control.reports.makeReport().encoded(version: payload.first ?? 0)))
        case .placement: control.placementRunner.describePlacement(reply: reply)
        case .relay: control.adminRelay.receive(payload, from: node, reply: reply)
        case .histories: reply(.success(requests.retentionKeeper.historyReport.encoded))
        case .retention: try requests.retentionKeeper.orderRetention(payload, reply: reply)
        case .sizes: control.evictionKeeper.answer(try SizeReport(decoding: payload), from: node, reply: reply)
        case .evictionRules: try control.evictionOrders.obey(try RulesOrder(decoding: payload), reply: reply)
        case .wait: requests.waitServer.takeWait(try WaitOrder(decoding: payload), from: node, reply: reply)
        case .withdraw: try requests.waitServer.withdrawWait(payload)
        case .longRequest: try requests.proxyServer.serve(longRequest: payload, from: node, reply: reply)
        case .messagePart: reply(.success(try LongForwarding(requests.router).part(askedFor: payload)))
        case .openAnswers:
            core.host.answers.receive(try AnswerNotice(decoding: payload), from: node)
            core.turnEnd.ask()
        case .keptReplies: control.reconciliation.delayRemoval(of: node)
        case .userChange: try control.ruleChanges.order(payload, from: node, reply: reply)
        case .usersApplied: try control.ruleChanges.awaitIndex(payload, reply: reply)
        case .survivingReplica: reply(.success(try control.groupRecoverer.describeSurvivor(payload)))
        case .recoverySurvey: control.recoveryParticipant.survey(payload, reply: reply)
        case .recoveryOrder: try control.recoveryParticipant.obey(try RecoveryOrder(decoding: payload), reply: reply)
        case .record: try recordKeeper.obey(payload, reply: reply)
        case .service: try services.receive(payload, from: node, reply: reply)
        case .standbyProgress: try control.standby.receiveProgress(payload, from: node)
        case .standbyPoll: reply(.success(try control.standby.answerPoll(payload, from: node)))
        case .standbyCut: reply(.success(control.standby.describeCut(payload)))
        case .standbyHistory: try control.standby.answerHistoryCheck(payload, reply: reply)
        }
    }

    package func peerSaysDuplicate(_ node: NodeID, reason: String) {
        assert(core.home.isCurrentOrIdle)
        control.membership.peerSaysDuplicate(node, reason: reason)
    }

    package func peerSaysRemoved(_ node: NodeID, reason: String) {
        assert(core.home.isCurrentOrIdle)
        control.membership.peerSaysRemoved(node, reason: reason)
    }

    package func peerIsInOtherCluster(_ hello: PeerHello, dialedAs member: NodeID?) {
        assert(core.home.isCurrentOrIdle)
        guard !control.recoveryParticipant.joins(clusterOf: hello) else { return }
        control.membership.peerIsInOtherCluster(hello, dialedAs: member)
        control.secondFounding.peerIsInOtherCluster(hello)
    }

    package var hello: PeerHello { control.handshakes.hello }

    package func admit(_ hello: PeerHello, completion: @escaping @Sendable (PeerVerdict) -> Void) {
        control.handshakes.admit(hello, completion: completion)
        control.secondFounding.meet(hello)
    }

    package func peerRefuses(_ node: NodeID, reason: String) {
        assert(core.home.isCurrentOrIdle)
        control.handshakes.peerRefuses(node, reason: reason)
        control.secondFounding.peerRefuses(node, reason: reason)
    }

    package func join(_ hello: PeerHello, completion: @escaping @Sendable (JoinAnswer) -> Void) {
        control.handshakes.join(hello, completion: completion)
    }

    package var clockReading: ClockReading { control.clockKeeper.clockReading }

    package func peerClock(_ node: NodeID, shows reading: ClockReading, roundTripNanoseconds: UInt64) {
        assert(core.home.isCurrentOrIdle)
        control.clockKeeper.peerClock(node, shows: reading, roundTripNanoseconds: roundTripNanoseconds)
    }
}
