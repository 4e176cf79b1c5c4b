package import KVBase
package import KVRequests

/// Runs consecutive commands on one spread collection, opening and saving the collection only once.
///
/// The rows and replies are byte-identical to running the commands one by one. In unusual cases, the caller falls back
/// to doing that.
package struct CommandSeries {
    package struct Step {
        /// Where the command's reply is in `replies`.
        package let reply: Range<Int>
        /// Whether the command would have written the key's row if it had run on its own.
        package let isChange: Bool
    }

    package let steps: [Step]
    package let replies: [UInt8]
    package let changes: RowChanges
    package let workBytes: Int
    /// An upper bound on the size of the pending changes at any point in the series.
    package let changedBytesMax: Int

    /// Runs a series of requests on one key.
    ///
    /// Returns nil if a request is refused, or if the collection drops its pages.
    ///
    /// - Throws: the same errors as `CollectionEngine`.
    package init?(
        _ requests: [CollectionRequest],
        type: ValueType,
        in slot: Slot,
        on rows: any CollectionRows,
        _ context: CommandContext
    ) throws {
        guard let first = requests.first else { return nil }
        let workspace = Workspace(rows, context, slot: slot, packedElementsMax: first.packedElementsMax)
        let run = CommandRun(first.command, workspace)
        var (steps, isWhole) = ([Step](), false)
        steps.reserveCapacity(requests.count)
        let outcome = try run.outcome {
            try run.turn(to: first)
            guard let collection = try run.edit(run.arguments[0], type) else { return }
            let id = collection.space.id
            for request in requests {
                let start = run.result.count
                collection.isChanged = false
                try run.turn(to: request)
                try run.dispatch()
                guard collection.space.id == id, collection.count > 0 else {
                    collection.isChanged = false
                    return
                }
                steps.append(Step(reply: start..<run.result.count, isChange: collection.isChanged))
            }
            (collection.isChanged, isWhole) = (steps.contains(where: \.isChange), true)
        }
        guard isWhole, case .success(let replies) = outcome.result else { return nil }
        (self.steps, self.replies, changes, workBytes) = (steps, replies, outcome.changes, outcome.workBytes)
        // Use `workBytes` as an upper bound for the size of the key's row. Every byte of that row was either read or
        // passed as an argument, and both count as work.
        changedBytesMax = workspace.changedBytesPeak + 2 * workBytes
    }

    /// Whether a series can run on a value of this kind: a spread collection without expiring fields.
    package static func canStart(on kind: ValueKind) -> Bool { kind.isSpread && kind.firstFieldExpiry == 0 }

    /// The collection type that the command works on, or nil if the command cannot be part of a series.
    package static func type(for command: CollectionCommand) -> ValueType? {
        command.joinsSeries ? command.collectionType : nil
    }
}
