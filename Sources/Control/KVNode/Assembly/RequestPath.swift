/// Builds and holds the components that serve clients' requests.
///
/// A component holds only components that were built before it, so they form no retain cycle.
final class RequestPath {
    let memory: MemoryGate?
    let parking: RequestParking
    let router: Router
    let turnRouter: TurnRouter
    let roundCalls: RoundCalls
    let coordinator: Coordinator
    let lockResolver: LockResolver
    let cursors: ScanCursors
    let proxyServer: ProxyServer
    let waits: Waits
    let waitServer: WaitServer
    let changeReader: ChangeReader
    let changeServer: ChangeServer
    let retentionKeeper: RetentionKeeper
    let contactWatch: ContactWatch
    let scans: Scans
    let messageLinks: MessageLinks
    let messageRelay: MessageRelay
    let keyspaces: Keyspaces
    let sessionKeeper: SessionKeeper

    init(_ core: NodeCore, _ services: ClusterServices) {
        memory = core.host.replyBudget.map { MemoryGate($0, core.environment) }
        parking = RequestParking(core)
        router = Router(core, memory, parking)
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
        messageRelay = MessageRelay(core, messageLinks)
        keyspaces = Keyspaces(core, router, services)
        sessionKeeper = SessionKeeper(core, router)
    }
}
