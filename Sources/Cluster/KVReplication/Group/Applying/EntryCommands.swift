package import KVBase
package import KVShard

extension [UInt8] {
    /// Calls `body` with each command of this entry payload, and with the command's request.
    ///
    /// It stops at a malformed command. Payloads that this node has built or applied have none.
    func forEachCommand(_ body: (EntryCommand, UnsafeRawBufferPointer) -> Void) {
        withUnsafeBytes { payload in
            var reader = EntryReader(payload)
            while let command = try? reader.next() { body(command, command.request(in: payload)) }
        }
    }
}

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
