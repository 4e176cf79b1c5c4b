import KVAccess
import KVBase
import KVRequests
import KVService
import NIOCore

/// The handlers of ACL SETUSER and DELUSER, which change the users of the whole cluster.
struct UserCommands: CommandHandlers {
    let session: RedisSession

    func setUser(_ arguments: Arguments) throws(RESPError) {
        let (name, control) = (arguments.shown(2, bytesMax: 128), shared.authenticator?.control)
        let edit: UserEdit
        do throws(ServiceError) {
            let words = (3..<arguments.count).map { Array(arguments[$0]) }
            edit = try UserEdit.parse(arguments.text(2), words: words, RuleCheck.shared.catalog)
        } catch {
            // A malformed rule may be a mistyped password, so no rule is logged.
            session.auditor.audit(action: "ACL SETUSER", subject: "\(name) (malformed)")
            throw RESPError(error)
        }
        session.auditor.audit(action: "ACL SETUSER", subject: edit.redacted)
        let isDefault = edit.name == AccessUser.defaultName && service.name == edit.name
        try change(.setUsers([edit], isLoginDemanded: control?.isRequiredByConfiguration == true)) { _, output in
            // As in Redis, a client that gives its own user `default` a password stays logged in.
            if isDefault, service.isLocked { session.authorization.begin(as: control?.principal(edit.name)) }
            output.writeSimple("OK")
        }
    }

    func deleteUsers(_ arguments: Arguments) throws(RESPError) {
        session.auditor.audit(arguments)
        let names = Set((2..<arguments.count).map(arguments.text)).filter { AccessLimits.fault(ofName: $0) == nil }
        guard !names.contains(AccessUser.defaultName) else { throw .own("ERR The 'default' user cannot be removed") }
        guard names.count <= AccessLimits.usersMax else {
            throw .line("ERR at most \(AccessLimits.usersMax) users can be removed together")
        }
        try change(.removeUsers(names.ordered())) { count, output in output.writeNumber(Int64(count)) }
    }

    /// Submits a change; the client's later commands wait for it, so that they run under the new rules.
    private func change(
        _ command: AccessCommand,
        _ write: @escaping @Sendable (_ removedCount: Int, inout ByteBuffer) -> Void
    ) throws(RESPError) {
        guard let changeUsers = shared.settings.changeUsers else { throw .own("ERR this server cannot change users") }
        let sequence = session.pipeline.expectCustom()
        changeUsers(command) { result in
            // Finish in a later task, because the current command must first be removed from the input buffer.
            loop.eventLoop.execute {
                var answer = ByteBuffer()
                switch result {
                case .success(let count):
                    write(count, &answer)
                    session.replies.answer(sequence) { [answer] in $0.writeImmutableBuffer(answer) }
                case .failure(let error):
                    let line = error.code == .accessConflict ? "ERR \(error.message)" : error.respLine
                    session.replies.answer(sequence, .failed) { $0.writeError(line) }
                }
            }
        }
    }
}
