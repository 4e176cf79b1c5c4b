package import KVNodeCore
import KVReplication

/// Builds and holds the components that serve clients' requests.
///
/// A component holds only components that were built before it, so they form no retain cycle.
///
/// This is a struct, because a property of another module's class is retained for each use.
package struct RequestPath {
    package let memory: MemoryGate?
    package let parking: RequestParking
    package let router: Router
    private let routerOwner: WeakRouter.Owner
    package let turnRouter: TurnRouter
    package let roundCalls: RoundCalls
    package let coordinator: Coordinator
    package let lockResolver: LockResolver
    package let cursors: ScanCursors
    package let proxyServer: ProxyServer
    package let waits: Waits
    package let waitServer: WaitServer
    package let changeReader: ChangeReader
    package let changeServer: ChangeServer
    package let retentionKeeper: RetentionKeeper
    package let contactWatch: ContactWatch
    package let scans: Scans
    package let messageLinks: MessageLinks
    package let messageRelay: MessageRelay
    package let keyspaces: Keyspaces
    package let sessionKeeper: SessionKeeper

    package init(_ core: NodeCore, _ services: ClusterServices) {
        memory = core.host.replyBudget.map { MemoryGate($0, core.environment) }
        parking = RequestParking(core)
        router = Router(core, memory, parking)
        routerOwner = WeakRouter.Owner(router)
        turnRouter = TurnRouter(router)
        roundCalls = RoundCalls(core, router)
        coordinator = Coordinator(core, router, roundCalls)
        lockResolver = LockResolver(core, roundCalls)
        cursors = ScanCursors(core, router)
        proxyServer = ProxyServer(core, memory, parking, router, cursors)
        waits = Waits(core, router)
        waitServer = WaitServer(core, router)
        changeReader = ChangeReader(core)
        changeServer = ChangeServer(core, memory, changeReader)
        retentionKeeper = RetentionKeeper(core, changeServer)
        contactWatch = ContactWatch(core, waits, changeServer)
        scans = Scans(core, memory, router)
        messageLinks = MessageLinks(core.messages, home: core.home)
        core.host.answerAfter = { [weak core] in core?.answer(after: $0, $1) }
        messageRelay = MessageRelay(core, messageLinks)
        keyspaces = Keyspaces(core, router, services)
        sessionKeeper = SessionKeeper(core, router)
    }
}
