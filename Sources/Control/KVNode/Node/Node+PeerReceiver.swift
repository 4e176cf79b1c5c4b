package import KVBase
package import KVTransport

extension Node: PeerReceiver {
    package func peerConnected(_ hello: PeerHello) {
        peers.noteConnected(hello)
        cluster.shareLayout()
        clockKeeper.compareClocks()
        log.info("peer connected", metadata: ["peer": "\(hello.node)"])
        membership.formIfComplete()
        membership.introduceVoters(to: hello.node)
        leaders.announceLeaders(to: hello.node)
        messageRelay.updateMessageLink(to: hello.node)
        router.retryWaiting()
        turnEnd.ask()
    }

    package func peerDisconnected(_ node: NodeID, closedByPeer: Bool) {
        guard peers.noteDisconnected(node) else { return }
        clockKeeper.forgetClock(of: node)
        log.info("peer disconnected", metadata: ["peer": "\(node)", "closedByPeer": "\(closedByPeer)"])
        cluster.shareLayout()
        router.failProxies(to: node)
        noteClaims(LeaderClaims(), of: node)
        messageRelay.updateMessageLink(to: node)
        calls.failCalls(to: node)
        sentinel.peerDisconnected(node)
        waitServer.dismissWaiters { $1 == node }
        for group in groups.sorted {
            if closedByPeer { group.leaderConnectionClosed(node) }
            group.peerUnreachable(node)
        }
        turnEnd.ask()
    }

    package func receive(_ messages: [PeerMessage], from node: NodeID) {
        for message in messages {
            switch message {
            case .raft(let group, let message):
                guard lifecycle.isFormed, let replica = groups[group] else { continue }
                replica.receive(message, from: node)
            case .requests(let requests): proxyServer.serve(requests, from: node)
            case .replies(let replies): router.receive(replies)
            case .snapshotChunk(let chunk): snapshots.receive(chunk, from: node)
            case .snapshotProgress(let progress): snapshots.receive(progress, from: node)
            case .call(let call): calls.receive(call, from: node)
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
            scans.readAvailableShards(try ShardQuery(decoding: payload)) { reply($0.map(\.encoded)) }
        case .changes: changeReader.readChanges(try ChangeRead(decoding: payload)) { reply($0.map(\.encoded)) }
        case .messages: messageLinks.receive(payload, from: node, reply: reply)
        case .relayedMessages: try messageRelay.receive(payload, from: node, reply: reply)
        case .fact: try controllerClient.proposeFact(payload)
        case .leadership: leadership.handOverIfFit(try LeadershipRequest(decoding: payload))
        case .introduction: membership.meet(try Introduction(decoding: payload))
        case .silence: sleepWatch.suspect(try SilenceNotice(decoding: payload).node)
        case .summary: reply(.success(overview.makeSummary(version: payload.first ?? 0).encoded))
        case .sentinel: sentinel.receive(try SentinelNotice(decoding: payload), from: node)
        case .report: reply(.success(reports.makeReport().encoded(version: payload.first ?? 0)))
        case .placement: placementRunner.describePlacement(reply: reply)
        case .relay: adminRelay.receive(payload, from: node, reply: reply)
        case .histories: reply(.success(retentionKeeper.historyReport.encoded))
        case .retention: try retentionKeeper.orderRetention(payload, reply: reply)
        case .sizes: evictionKeeper.answer(try SizeReport(decoding: payload), from: node, reply: reply)
        case .evictionRules: try evictionOrders.obey(try RulesOrder(decoding: payload), reply: reply)
        case .wait: waitServer.takeWait(try WaitOrder(decoding: payload), from: node, reply: reply)
        case .withdraw: try waitServer.withdrawWait(payload)
        case .longRequest: try LongForwarding(router).serve(payload, from: node, reply: reply)
        case .messagePart: reply(.success(try router.longMessages.part(askedFor: payload)))
        case .userChange: try ruleChanges.order(payload, reply: reply)
        case .usersApplied: try ruleChanges.awaitIndex(payload, reply: reply)
        case .survivingReplica: reply(.success(try groupRecoverer.describeSurvivor(payload)))
        case .record: try recordKeeper.obey(payload, reply: reply)
        case .service: try services.receive(payload, from: node, reply: reply)
        }
    }

    package func peerSaysDuplicate(_ node: NodeID, reason: String) {
        membership.peerSaysDuplicate(node, reason: reason)
    }

    package func peerSaysRemoved(_ node: NodeID, reason: String) { membership.peerSaysRemoved(node, reason: reason) }

    package func peerIsInOtherCluster(_ hello: PeerHello, dialedAs member: NodeID?) {
        membership.peerIsInOtherCluster(hello, dialedAs: member)
    }

    package var hello: PeerHello { handshakes.hello }

    package func admit(_ hello: PeerHello, completion: @escaping @Sendable (PeerVerdict) -> Void) {
        handshakes.admit(hello, completion: completion)
    }

    package func peerRefuses(_ node: NodeID, reason: String) { handshakes.peerRefuses(node, reason: reason) }

    package func join(_ hello: PeerHello, completion: @escaping @Sendable (JoinAnswer) -> Void) {
        handshakes.join(hello, completion: completion)
    }

    package var clockReading: ClockReading { clockKeeper.clockReading }

    package func peerClock(_ node: NodeID, shows reading: ClockReading, roundTripNanoseconds: UInt64) {
        clockKeeper.peerClock(node, shows: reading, roundTripNanoseconds: roundTripNanoseconds)
    }
}
