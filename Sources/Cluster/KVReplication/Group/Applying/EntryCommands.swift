package import KVBase
package import KVShard

extension Entry {
    /// The steps of rounds in this entry of a data group, each with the epoch under which it was routed.
    package var roundSteps: [(epoch: Epoch, command: RoundCommand)] {
        guard kind == .commands else { return [] }
        var steps: [(epoch: Epoch, command: RoundCommand)] = []
        // A malformed entry is reported when it is applied.
        payload.forEachCommand { command, request in
            if let step = RoundCommand(request: request) { steps.append((command.epoch, step)) }
        }
        return steps
    }
}
