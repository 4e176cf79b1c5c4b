package import KVRequests

/// A list, a sorted set or a stream with a consumer group, from which blocked clients take elements.
package struct JobQueue: Hashable, Sendable {
    /// The key.
    package let name: String
    /// A list, a sorted set or a stream.
    package let type: ValueType

    package init(_ name: String, _ type: ValueType = .list) { (self.name, self.type) = (name, type) }

    /// Builds the requests for BLPOP, BZPOPMIN or XREADGROUP on this key, or for BLMOVE if `target` is set.
    package func source(movingTo target: JobQueue? = nil) -> BlockingRequest.Source {
        let commands: [KeyCommand] =
            switch type {
            case .list: [.collection(.llen, [name]), target.map(move) ?? .collection(.lmpop, ["1", name, "LEFT"])]
            case .sortedSet: [.collection(.zcard, [name]), .collection(.zmpop, ["1", name, "MIN"])]
            default: [.collection(.xready, [name, ">", "workers"]), readGroup(["COUNT", "1"])]
            }
        var batch = RequestBatch()
        for command in commands { command.append(to: &batch) }
        if commands[1].spansSlots { batch.makeLastSpanSlots() }
        return BlockingRequest.Source(key: Array(name.utf8), batch)
    }

    /// Builds a batch with a single request that adds the elements; the request's tag is 0.
    package func push(_ elements: [Int]) -> RequestBatch {
        var batch = RequestBatch()
        for command in commands(pushing: elements) { command.append(to: &batch) }
        if batch.items.count > 1 { _ = batch.joinAsTransaction(from: 0, tag: 0) }
        return batch
    }

    func commands(pushing elements: [Int]) -> [KeyCommand] {
        switch type {
        case .list: [.collection(.rpush, [name] + elements.map(\.element))]
        case .sortedSet: [.collection(.zadd, [name] + elements.flatMap { ["\($0)", $0.element] })]
        default:
            [.collection(.xgroupCreate, [name, "workers", "0", "MKSTREAM"])]
                + elements.map { .collection(.xadd, [name, "*", "job", $0.element]) }
        }
    }

    func move(to target: JobQueue) -> KeyCommand { .collection(.lmove, [name, target.name, "LEFT", "RIGHT"]) }

    /// A program that reads the remaining elements and then aborts, so that the queue is unchanged.
    var contents: RequestBatch {
        var batch = RequestBatch()
        let command =
            type == .stream ? readGroup([]) : .collection(type == .list ? .lrange : .zrange, [name, "0", "-1"])
        command.append(to: &batch)
        return batch.asProgram(isCommitted: false)
    }

    private func readGroup(_ options: [String]) -> KeyCommand {
        .collection(.xreadgroup, ["GROUP", "workers", "worker"] + options + ["STREAMS", name, ">"])
    }
}
