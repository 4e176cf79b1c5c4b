import KVBase
import KVTransport
import NIOCore

extension PeerHello {
    func wire(purpose: WirePurpose, wanted: NodeID?) -> WireHello {
        var wire = WireHello()
        wire.clusterHigh = cluster.high
        wire.clusterLow = cluster.low
        wire.node = node.rawValue
        wire.incarnation = incarnation.rawValue
        wire.protocolMin = protocolRange.lowerBound
        wire.protocolMax = protocolRange.upperBound
        wire.featureLevel = featureLevel
        wire.addresses = addresses
        wire.isBlank = isBlank
        wire.purpose = purpose
        wire.wantedNode = wanted?.rawValue ?? 0
        wire.process = process
        if let proof { wire.proof = proof.wire }
        return wire
    }

    /// Decodes a hello.
    /// - Throws: `invalid`, with the field and its value.
    init(_ wire: WireHello) throws(PeerFrameError) {
        guard wire.protocolMin <= wire.protocolMax else {
            throw .invalid("protocol range \(wire.protocolMin) to \(wire.protocolMax)")
        }
        guard wire.node > 0 else { throw .invalid("node id 0") }
        self.init(
            cluster: ClusterID(high: wire.clusterHigh, low: wire.clusterLow),
            node: NodeID(wire.node),
            incarnation: Incarnation(wire.incarnation),
            protocolRange: wire.protocolMin...wire.protocolMax,
            featureLevel: wire.featureLevel,
            addresses: wire.addresses,
            isBlank: wire.isBlank
        )
        process = wire.process
        if wire.hasProof { proof = MembershipProof(wire.proof) }
    }
}

extension MembershipProof {
    fileprivate var wire: WireMembershipProof {
        var wire = WireMembershipProof()
        (wire.controllerIndex, wire.address) = (controllerIndex, address)
        for (node, incarnation) in standby { wire.standby[node.rawValue] = incarnation.rawValue }
        (wire.termStarts, wire.loggedTime) = (termStarts, loggedTime)
        return wire
    }

    fileprivate init(_ wire: WireMembershipProof) {
        self.init(
            controllerIndex: wire.controllerIndex,
            address: wire.address,
            standby: Dictionary(uniqueKeysWithValues: wire.standby.map { (NodeID($0), Incarnation($1)) }),
            termStarts: wire.termStarts,
            loggedTime: wire.loggedTime
        )
    }
}

extension WireEnvelope {
    static func verdict(_ verdict: PeerVerdict) -> WireEnvelope {
        var envelope = WireEnvelope()
        switch verdict {
        case .admitted: envelope.verdict.isAdmitted = true
        case .refused(let reason): envelope.verdict.reason = bounded(reason)
        case .removed(let reason):
            envelope.verdict.reason = bounded(reason)
            envelope.verdict.isRemoved = true
        case .duplicate(let reason):
            envelope.verdict.reason = bounded(reason)
            envelope.verdict.isDuplicate = true
        }
        return envelope
    }

    /// An envelope that announces that the sender is closing the connection.
    static func goodbye(_ reason: String, isStopping: Bool) -> WireEnvelope {
        var envelope = WireEnvelope()
        envelope.goodbye.reason = bounded(reason)
        envelope.goodbye.isStopping = isStopping
        return envelope
    }

    /// A keepalive that also asks for the peer's time.
    static func ping(at now: NIODeadline) -> WireEnvelope {
        var envelope = WireEnvelope()
        envelope.ping.askedAt = now.uptimeNanoseconds
        return envelope
    }

    /// A keepalive that needs no response.
    ///
    /// It is encoded as a ping reply, so that older releases accept it.
    static var signOfLife: WireEnvelope {
        var envelope = WireEnvelope()
        envelope.ping.isAnswer = true
        return envelope
    }

    /// The answer to a ping: this host's clock reading, and the ping's timestamp for measuring the round trip.
    static func answer(to ping: WirePing, with reading: ClockReading?) -> WireEnvelope {
        var envelope = WireEnvelope()
        envelope.ping.isAnswer = true
        envelope.ping.askedAt = ping.askedAt
        guard let reading else { return envelope }
        envelope.ping.wallMilliseconds = reading.wallMilliseconds
        envelope.ping.steadyMilliseconds = reading.steadyMilliseconds
        envelope.ping.timeConfidence = reading.confidence.rawValue
        return envelope
    }

    private static func bounded(_ reason: String) -> String {
        reason.utf8.count <= PeerFrameFormat.reasonBytesMax
            ? reason : String(reason.prefix(PeerFrameFormat.reasonBytesMax / 4))
    }
}

extension ClockReading {
    /// Extracts the peer's clock reading from its response to a ping.
    ///
    /// Older releases send only their host's wall clock.
    init(_ ping: WirePing) {
        self.init(
            wallMilliseconds: ping.wallMilliseconds,
            steadyMilliseconds: ping.steadyMilliseconds > 0 ? ping.steadyMilliseconds : ping.wallMilliseconds,
            confidence: TimeConfidence(rawValue: ping.timeConfidence) ?? .unchecked
        )
    }
}
