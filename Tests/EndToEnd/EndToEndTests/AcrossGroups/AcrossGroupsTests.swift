import KVTestSupport
import Testing

extension EndToEnd {
    @Suite struct `keys of several groups` {
        @Test func `work together in commands, transactions and scripts`() throws {
            let checks: [(DividedCluster) throws -> Void] = [
                { try $0.checkCommands() }, { try $0.checkTransactions() }, { try $0.checkOrder() },
                { try $0.checkScripts() }, { try $0.checkRandomChoices() }, { try $0.checkListings() },
                { try $0.checkTraces() }, { try $0.checkBlockedClients() }, { try $0.checkEvents() },
                { try $0.checkTracking() }, { try $0.checkChangeStream() }, { try $0.checkBacklog(of: 1_000) },
                { try $0.checkRandomPipelines(seeds: 3...4) },
                // The writes of clients that have left could follow a FLUSHALL, so this check comes last.
                { try $0.checkDisconnects() },
            ]
            try DividedCluster.run(beforeDividing: { try $0.checkRandomPipelines(seeds: 1...2) }, checks)
        }

        @Test(.long) func `move a backlog of 50,000 jobs`() throws {
            // Unoptimized programs need the longer limits.
            try DividedCluster.run(
                nodes: 1,
                settings: ["request.timeout=120s", "limits.script_time=60s"],
                [{ try $0.checkBacklog(of: 50_000) }, { try $0.checkManySlots() }]
            )
        }

        @Test(.thorough) func `are unlocked after a script that cannot finish`() throws {
            try DividedCluster.run(
                nodes: 1,
                settings: ["request.timeout=5s", "limits.script_time=1s"],
                isLoaded: false,
                [{ try $0.checkEndlessScripts() }]
            )
        }
    }
}
