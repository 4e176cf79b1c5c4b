import KVBase
import KVConfiguration
import KVGRPC
import KVHTTP
import KVNodeCore
import KVPeer
import KVPosix
import KVRedisCommands
import KVReplication
import KVRequests
import KVService
import KVTLS
import Logging

// Converts the configuration to each module's settings.

/// The number of ticks per heartbeat interval, which determines the granularity of the random election timeouts.
private let ticksPerHeartbeat = 5

extension NodeConfiguration {
    var memoryPlan: MemoryPlan { MemoryPlan(self, machineBytes: Int(clamping: HostReadings.memoryLimit)) }

    var nodeSettings: NodeSettings {
        let memory = memoryPlan
        var settings = NodeSettings(
            node: node.id,
            members: cluster.nodes.map { NodeSettings.Member(id: $0.id, peerAddress: $0.peer.description) },
            dataDirectory: node.dataDirectory
        )
        settings.clusterName = cluster.name
        settings.shardCount = cluster.shards
        settings.foundingFeatureLevel = UInt32(cluster.featureLevel)
        settings.zone = node.zone ?? ""
        settings.placement = placementSettings
        settings.logDirectory = log.directory
        settings.logSegmentBytes = UInt64(log.segmentBytes)
        settings.limits = KVRequests.RequestLimits(keyBytesMax: limits.keyBytes, valueBytesMax: limits.valueBytes)
        settings.limits.valueBytesMax = memory.elementBytes
        settings.leaderWaitNanoseconds = request.leaderWait.wholeNanoseconds
        settings.addresses = [
            "resp": resp.advertised.description, "http": http.advertised.description,
            "grpc": grpc.advertised.description, "peer": peer.advertised.description,
        ]
        settings.addresses["resp_redirect"] = respCluster.listener?.advertised.description
        settings.addresses["resp_sentinel"] = respSentinel.listener?.advertised.description
        applyEtcd(to: &settings)
        settings.softwareVersion = ProductVersion.text
        settings.demandsAuthentication = authentication.isRequired
        settings.slowRequestNanoseconds = logging.slowRequest.wholeNanoseconds
        settings.timesRequests = metrics.countsRequests
        settings.keyspaceFlags = respLimits.keyspaceEvents.flatMap(KeyspaceFlags.init(letters:)) ?? []
        settings.blockCacheBytes = memory.blockCacheBytes
        settings.indexBytes = memory.indexBytes
        settings.accessBytes = memory.accessBytes
        settings.logBytesInMemory = memory.logBytes
        settings.waitingBytesMax = memory.waitingBytes
        settings.replyBytesMax = memory.replyBytes
        settings.touchedBytesMax = memory.touchedBytes
        apply(to: &settings.group)
        settings.group.atomicLimits.working.bytesMax = memory.workingBytes
        settings.group.uncommittedBytesMax = memory.uncommittedBytes
        settings.group.atomicLimits.bytesMax = memory.atomicBytes
        settings.group.answerLimits.shareBytesMax = 2 * max(memory.atomicBytes, Limits.batchBytesMax)
        settings.group.atomicLimits.readBytesMax = limits.atomicReadBytes ?? 32 * memory.atomicBytes
        settings.tablet.memtableBytes = storage.memtableBytes
        settings.tablet.memoryBudgetBytes = memory.memtableBytes
        settings.tablet.tablesOpenMax = max(settings.tablet.tablesOpenMax, HostProcess.descriptorsMax / 4)
        settings.tablet.isCompressed = storage.compression == .zstd
        settings.tablet.levelZeroCompactAt = storage.levelZeroCompactAt
        settings.tablet.levelZeroSlowAt = storage.levelZeroSlowAt
        settings.tablet.levelZeroStopAt = storage.levelZeroStopAt
        settings.peerIdleNanoseconds = peerLinks.idleTimeout.wholeNanoseconds
        settings.checkedBytesPerSecond = UInt64(storage.checkedBytesPerSecond)
        return settings
    }

    var placementSettings: PlacementSettings {
        var settings = PlacementSettings()
        settings.replicas =
            switch placement.replicas {
            case .auto: .auto
            case .three: .three
            case .five: .five
            case .all: .all
            }
        settings.divide =
            switch placement.divide {
            case .ask: .ask
            case .auto: .auto
            case .never: .never
            }
        settings.repairAfterNanoseconds = placement.repairAfter.wholeNanoseconds
        settings.shardsPerGroup = placement.shardsPerGroup
        settings.splitBytes = UInt64(placement.splitBytes)
        settings.restAfterMoveNanoseconds = placement.restAfterMove.wholeNanoseconds
        settings.capacityBytes = UInt64(placement.capacityBytes)
        return settings
    }

    private func apply(to group: inout GroupSettings) {
        let tick = max(1_000_000, raft.heartbeat.wholeNanoseconds / UInt64(ticksPerHeartbeat))
        group.tickNanoseconds = tick
        group.heartbeatTicks = ticksPerHeartbeat
        group.electionTicks = max(ticksPerHeartbeat + 1, Int(raft.electionTimeout.wholeNanoseconds / tick))
        group.appendBytesMax = raft.batchBytesMax
        group.appendsInFlightMax = raft.inflightMessages
        group.appendBytesInFlightMax = raft.inflightBytes
        group.leases = raft.leases
        group.followerReads = raft.followerReads
        group.forwardsLeaseReads = !respLimits.leaseReads
        group.requestTimeoutNanoseconds = request.timeout.wholeNanoseconds
        group.retainedLogBytes = UInt64(log.retainBytes)
        group.retainedLogEntries = UInt64(log.retainEntries)
        group.retainedLogNanoseconds = log.retainTime.wholeNanoseconds
        group.snapshotLogBytesMax = UInt64(log.retainedMax)
        // Use smaller chunks if the rate limit is low. Full-size chunks would take so long to send that the sender
        // would consider them lost.
        group.snapshotChunkBytes = min(group.snapshotChunkBytes, peerLinks.bulkBytesPerSecond / 16)
        group.standbyBytesPerSecond = peerLinks.standbyBytesPerSecond
    }

    func peerSettings(_ contexts: TLSContexts?) -> PeerSettings {
        var settings = PeerSettings()
        if tls.isOnPeer, let contexts {
            settings.secureAccepted = { contexts.secureAcceptedPeer($0) }
            settings.secureDialed = { contexts.secureDialedPeer($0, $1) }
            settings.certifiedNodes = { contexts.certifiedNodes($0).map { $0.map { NodeID($0) } } }
        }
        settings.connectTimeout = peerLinks.connectTimeout
        settings.idleTimeout = peerLinks.idleTimeout
        settings.queueBytesMax = memoryPlan.peerQueueBytes
        settings.bulkBytesPerSecond = peerLinks.bulkBytesPerSecond
        return settings
    }

    func respSettings(
        _ buffers: ByteBudget,
        now: @escaping @Sendable () -> UInt64
    ) -> RESPSettings {
        var settings = RESPSettings(node: node.id, softwareVersion: ProductVersion.text, now: now)

        settings.buffers = buffers
        settings.outputBytesMax = min(settings.outputBytesMax, buffers.bytesMax)
        settings.unreadBytesMax = min(settings.unreadBytesMax, buffers.bytesMax / 4)
        settings.trackedBytesMax = min(settings.trackedBytesMax, buffers.bytesMax / 2)
        settings.scripts.loadedBytesMax = limits.loadedScriptBytes
        settings.scripts.rollsBackErrors = respLimits.rollsBackScripts
        settings.scripts.stepsMax = limits.scriptSteps
        settings.scripts.millisecondsMax = Int(limits.scriptTime.wholeNanoseconds / 1_000_000)
        settings.scripts.memoryBytesMax = memoryPlan.scriptBytes
        settings.scripts.replyBytesMax = memoryPlan.atomicBytes
        settings.scripts.loopBytesMax = max(16 << 20, memoryPlan.limitBytes / 4 / loopCount)
        settings.raiseLimits(toAtomicBytes: memoryPlan.atomicBytes)
        settings.processUsage = { HostProcess.usage }
        settings.idleTimeout = respLimits.idleTimeout
        settings.keepAliveDelay = respLimits.keepAliveDelay
        settings.slowNanoseconds = logging.slowRequest.wholeNanoseconds
        settings.commandTimeout = respLimits.commandTimeout
        settings.writeTimeout = respLimits.writeTimeout
        settings.requestTimeout = request.timeout
        settings.connectionsMax = limits.connections
        settings.requestsInFlightMax = limits.pipeline
        settings.watchedKeysMax = limits.watchedKeys
        settings.consistency = respLimits.leaseReads ? .lease : .linearizable
        if !respLimits.coordinatesPipelines { settings.pipelineWaitsMax = nil }
        return settings
    }

    func httpSettings(_ security: Security, _ buffers: ByteBudget?, replies: ReplyBudget? = nil) -> HTTPSettings {
        var settings = HTTPSettings()
        settings.replies = replies
        settings.buffers = buffers
        if tls.isOnHTTP, let contexts = security.contexts {
            settings.secure = { try contexts.secureClients($0) }
            settings.scheme = "https"
        }
        settings.connectionsMax = limits.connections
        settings.queryRoutes = httpLimits.queryRoutes
        settings.crossOrigins = (httpLimits.corsOrigins ?? "").split(separator: " ").map(String.init)
        settings.keyspaceAccess = keyspaceAccess
        settings.servesConsole = httpLimits.servesConsole
        settings.hostNames =
            [http.advertised.host] + (httpLimits.hostNames ?? "").split(separator: " ").map(String.init)
        settings.idleTimeout = httpLimits.idleTimeout
        settings.bodyTimeout = httpLimits.bodyTimeout
        settings.writeTimeout = httpLimits.writeTimeout
        settings.scrapeLifetime = .milliseconds(50)
        settings.slowNanoseconds = logging.slowRequest.wholeNanoseconds
        return settings
    }

    func grpcSettings(_ security: Security, _ buffers: ByteBudget) -> GRPCSettings {
        var settings = GRPCSettings()
        settings.buffers = buffers
        if tls.isOnGRPC, let contexts = security.contexts {
            settings.secure = { try contexts.secureHTTP2Clients($0) }
        }
        settings.connectionsMax = limits.connections
        settings.pipelineMax = limits.pipeline
        settings.streamsMax = grpcLimits.calls
        settings.idleTimeout = grpcLimits.idleTimeout
        settings.messageTimeout = grpcLimits.messageTimeout
        settings.writeTimeout = grpcLimits.writeTimeout
        settings.slowNanoseconds = logging.slowRequest.wholeNanoseconds
        return settings
    }

    var groupLoopCount: Int { threads.groupLoops > 0 ? threads.groupLoops : Self.usualLoopCount }

    private static var usualLoopCount: Int { max(1, HostProcess.processors / 2) }

    /// The number of event loops, which excludes the threads for the log, block reads and compaction.
    var loopCount: Int { threads.loops > 0 ? threads.loops : Self.usualLoopCount }

    var loggerLevel: Logger.Level { Logger.Level(rawValue: logging.level.rawValue) ?? .info }
}

extension NodeSettings {
    /// The initial peer addresses, from the join answer or the configuration; group 0 updates them later.
    var peerAddresses: [NodeID: PeerAddress] {
        let named = join.map { $0.members.map { ($0.node, $0.address) } } ?? members.map { ($0.id, $0.peerAddress) }
        return Dictionary(named.compactMap { id, text in PeerAddress(text).map { (id, $0) } }) { one, _ in one }
    }
}
