import KVBase
import KVRequests

extension GroupTrial {
    /// In a pass, answers a plain read or deletion of an absent key; returns false if the request must run as usual.
    ///
    /// In a dry run, every key that was not fetched is absent. Clean-up scripts also delete many keys that do not
    /// exist. The overlay would copy each of these requests and remember its key, which doubles the time of a pass.
    func answerIfAbsent(_ request: Request, _ body: (borrowing Reply) -> Void) -> Bool {
        guard let pass else { return false }
        switch request.body {
        case .get, .head: break
        case .delete(let condition) where condition == .none && Decision.readsRow(request): break
        default: return false
        }
        // If the job has failed, the usual path reports that.
        guard let overlay = try? overlay(for: request.slot, key: request.key),
            overlay.entry.known[request.key] == nil, pass.lacks(request.key, in: overlay.shard)
        else { return false }
        if let guess = pass.guess(insteadOf: Reply(.absent), to: request, in: overlay.shard) {
            guess.lend(body)
        } else {
            body(Reply(.absent))
        }
        return true
    }
}
