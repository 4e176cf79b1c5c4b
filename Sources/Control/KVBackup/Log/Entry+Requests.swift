import KVBase
import KVShard

extension Entry {
    /// Whether one of the entry's encoded requests matches; the search ends at a malformed command.
    func hasRequest(where matches: (UnsafeRawBufferPointer) -> Bool) -> Bool {
        guard kind == .commands else { return false }
        return payload.withUnsafeBytes { payload in
            var reader = EntryReader(payload)
            while let command = try? reader.next() {
                if matches(command.request(in: payload)) { return true }
            }
            return false
        }
    }
}
