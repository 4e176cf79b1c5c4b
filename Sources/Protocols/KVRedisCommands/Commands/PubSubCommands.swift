import KVAccess
import KVBase
import KVRequests
import KVService
import NIOCore

extension CommandGroup {
    /// The pub/sub commands; a message reaches subscribers on all nodes.
    static let pubSub = CommandGroup(
        "pubsub",
        category: .pubsub,
        reasonAgainstScripts: "a script cannot wait for messages",
        commands: entries
    )
}

private let entries: [Command] = [
    subscribing("subscribe", .channel, "Listens for messages on channels."),
    subscribing("psubscribe", .pattern, "Listens for messages on the channels that match patterns."),
    subscribing("ssubscribe", .shardChannel, "Listens for messages on shard channels."),
    unsubscribing("unsubscribe", .channel, "Stops listening to these channels, or to all."),
    unsubscribing("punsubscribe", .pattern, "Stops listening to these patterns, or to all."),
    unsubscribing("sunsubscribe", .shardChannel, "Stops listening to these shard channels, or to all."),
    publishing("publish", .channel, "Sends a message to a channel's subscribers on all nodes."),
    publishing("spublish", .shardChannel, "Sends a message to a shard channel's subscribers on all nodes."),
    Command(
        "pubsub",
        -2,
        [.loading, .allowedInScripts],
        subcommands: subcommands,
        "Describes the subscriptions."
    ) { (session, arguments) throws(RESPError) in
        try PubSubCommands(session: session).describeSubscriptions(arguments)
    },
]

private let subcommands: [Subcommand] = [
    Subcommand("channels", -2, "CHANNELS [glob]", "Lists the channels that have subscribers."),
    Subcommand("numpat", 2, "NUMPAT", "Counts the different patterns."),
    Subcommand("numsub", -2, "NUMSUB [channel …]", "Counts the subscribers of each channel, without patterns."),
    Subcommand("shardchannels", -2, "SHARDCHANNELS [glob]", "Lists the shard channels that have subscribers."),
    Subcommand("shardnumsub", -2, "SHARDNUMSUB [channel …]", "Counts the subscribers of each shard channel."),
    .help,
]

private func subscribing(_ name: String, _ kind: Subscription.Kind, _ summary: String) -> Command {
    Command(name, -2, [.loading], channels: kind == .pattern ? .patterns : .all, summary) {
        (session, arguments) throws(RESPError) in
        try session.subscriber.subscribe(kind, arguments)
    }.nested { (session, arguments) throws(RESPError) in
        session.subscriber.plan(try session.subscriber.subscriptions(toAdd: kind, arguments), kind, isOn: true)
    }.ordered(as: .subscription)
}

private func unsubscribing(_ name: String, _ kind: Subscription.Kind, _ summary: String) -> Command {
    Command(name, -1, [.loading], summary) { session, arguments in
        session.subscriber.unsubscribe(kind, arguments)
    }.nested { session, arguments in
        session.subscriber.plan(session.subscriber.subscriptions(toEnd: kind, arguments), kind, isOn: false)
    }.ordered(as: .subscription)
}

private func publishing(_ name: String, _ kind: Subscription.Kind, _ summary: String) -> Command {
    Command(name, 3, [.fast, .loading, .allowedInScripts, .publishes], channels: .first, summary) {
        (session, arguments) throws(RESPError) in
        try PubSubCommands(session: session).publish(kind, arguments)
    }.nested { (session, arguments) throws(RESPError) in
        try PubSubCommands(session: session).publishAfterCommit(kind, arguments)
    }
}

// MARK: Handlers

struct PubSubCommands: CommandHandlers {
    let session: RedisSession

    private var scope: MessageScope { session.role.messageScope }

    private func checkMessage(_ arguments: Arguments) throws(RESPError) {
        try session.subscriber.checkLength(ofChannel: arguments[1])
        // A user with ACL selectors needs no check here, because the channel was checked before the handler ran.
        guard service.mayWrite(arguments[1]) || service.permit != nil else { throw .channelDenied }
        let limit = shared.limits.messageBytesMax
        guard arguments[2].count <= limit else {
            let remedy =
                arguments[2].count <= Limits.valueBytesMax ? "raise limits.value_bytes, or send less" : "send less"
            throw .line("ERR the message has \(arguments[2].count) bytes, but the limit is \(limit); \(remedy)")
        }
    }

    fileprivate func publishAfterCommit(_ kind: Subscription.Kind, _ arguments: Arguments) throws(RESPError) {
        try checkMessage(arguments)
        let hub = shared.messages.hub
        let (channel, payload) = (Array(arguments[1]), Array(arguments[2]))
        session.destination.noteMessage([Array(arguments[0]), channel, payload])
        session.destination.afterFirstCommit {
            channel.withUnsafeBytes { name in payload.withUnsafeBytes { _ = hub.publish($0, on: name, kind) } }
        }
        return reply { output, _ in output.writeNumber(Int64(hub.receiverCount(on: arguments[1], kind, in: scope))) }
    }

    fileprivate func publish(_ kind: Subscription.Kind, _ arguments: Arguments) throws(RESPError) {
        try checkMessage(arguments)
        guard !session.pipeline.isBusy else { return publishInTurn(Array(arguments[2]), on: Array(arguments[1]), kind) }
        let hub = shared.messages.hub
        let (count, isCongested) = hub.publish(arguments[2], on: arguments[1], kind, counting: scope)
        session.sequencer.noteMessage()
        guard isCongested else { return reply { output, _ in output.writeNumber(Int64(count)) } }
        session.subscriber.replyWhenSettled { output, _ in output.writeNumber(Int64(count)) }
    }

    private func publishInTurn(_ payload: [UInt8], on channel: [UInt8], _ kind: Subscription.Kind) {
        session.pipeline.enqueue(byteCount: channel.count + payload.count) { number in
            .message {
                let hub = shared.messages.hub
                let (count, isCongested) = channel.withUnsafeBytes { name in
                    payload.withUnsafeBytes { hub.publish($0, on: name, kind, counting: scope) }
                }
                session.sequencer.noteMessage()
                let answer: @Sendable () -> Void = { session.replies.answer(number) { $0.writeNumber(Int64(count)) } }
                if isCongested { hub.whenSettled { loop.eventLoop.execute(answer) } } else { answer() }
            }
        }
    }

    /// Handles PUBSUB; users see only the channels to which they may subscribe.
    fileprivate func describeSubscriptions(_ arguments: Arguments) throws(RESPError) {
        if isHelp(arguments) { return }
        let hub = shared.messages.hub
        if arguments.matches(1, "NUMPAT") {
            return reply { output, _ in output.writeNumber(Int64(hub.nameCount(of: .pattern, in: scope))) }
        }
        let isSharded = arguments.matches(1, "SHARDNUMSUB") || arguments.matches(1, "SHARDCHANNELS")
        let kind: Subscription.Kind = isSharded ? .shardChannel : .channel
        guard arguments.matches(1, "NUMSUB") || arguments.matches(1, "SHARDNUMSUB") else {
            return try listChannels(kind, arguments)
        }
        reply { output, _ in
            output.writeArrayHead(2 * (arguments.count - 2))
            for index in 2..<arguments.count {
                let name = arguments[index]
                output.writeBulk(name)
                output.writeNumber(
                    session.subscriber.maySee(channel: name)
                        ? Int64(hub.subscriberCount(of: .init(kind, Array(name)), in: scope)) : 0
                )
            }
        }
    }

    private func listChannels(_ kind: Subscription.Kind, _ arguments: Arguments) throws(RESPError) {
        guard arguments.count <= 3 else {
            throw .own(
                "ERR unknown subcommand or wrong number of arguments for '\(arguments.text(1))'. Try PUBSUB HELP."
            )
        }
        let pattern = arguments.count == 3 ? try GlobPattern(argument: Array(arguments[2])) : nil
        let names = shared.messages.hub.names(of: kind, in: scope).filter { name in
            pattern?.matches(name) != false && name.withUnsafeBytes { session.subscriber.maySee(channel: $0) }
        }
        reply { output, _ in output.writeBulks(names.ordered { $0.lexicographicallyPrecedes($1) }) }
    }
}
