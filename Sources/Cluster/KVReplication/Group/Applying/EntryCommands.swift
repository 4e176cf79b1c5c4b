import KVShard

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
