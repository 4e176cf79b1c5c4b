import KVAccess
import KVBase
import KVRequests

/// One responsibility of a session, such as its transaction or the order of its replies.
///
/// A part holds only a reference to the session, so making one allocates nothing. The session stores the part's
/// `State`, whose fields are private to the part's file. A callback that captures a part keeps the whole session alive.
///
/// A `State` is a class if its fields are accessed in overlapping calls, which Swift forbids for a stored struct. Do
/// not give `state` a `_read` accessor: for a large struct, debug builds then read freed memory (a compiler bug).
protocol SessionPart: Sendable {
    var session: RedisSession { get }
}

extension SessionPart {
    var shared: RESPShared { session.shared }
    var loop: LoopContext { session.loop }
    var info: ClientInfo { session.info }
    var service: ClientSession { session.service }
    var isRESP3: Bool { session.isRESP3 }
    var consistency: Consistency { session.consistency }
    var database: Database { session.database }
}

extension RedisSession {
    var reader: CommandReader { CommandReader(session: self) }
    var readAhead: ReadAhead { ReadAhead(session: self) }
    var dispatcher: Dispatcher { Dispatcher(session: self) }
    var uploads: Uploads { Uploads(session: self) }
    var pipeline: Pipeline { Pipeline(session: self) }
    var sequencer: Sequencer { Sequencer(session: self) }
    var writeGuard: WriteGuard { WriteGuard(session: self) }
    var succession: Succession { Succession(session: self) }
    var destination: Destination { Destination(session: self) }
    var replies: ReplyQueue { ReplyQueue(session: self) }
    var transaction: Transaction { Transaction(session: self) }
    var login: Login { Login(session: self) }
    var authorization: Authorization { Authorization(session: self) }
    var auditor: Auditor { Auditor(session: self) }
    var memory: ClientMemory { ClientMemory(session: self) }
    var statistics: ClientStatistics { ClientStatistics(session: self) }
    var blocking: Blocking { Blocking(session: self) }
    var subscriber: Subscriber { Subscriber(session: self) }
    var pushes: PushQueue { PushQueue(session: self) }
    var tracking: Tracking { Tracking(session: self) }
    var databases: Databases { Databases(session: self) }
    var monitoring: Monitoring { Monitoring(session: self) }
    var admission: CommandGate { CommandGate(session: self) }
    var scripts: ScriptLauncher { ScriptLauncher(session: self) }
    var catalog: CatalogStore { CatalogStore(session: self) }
}
