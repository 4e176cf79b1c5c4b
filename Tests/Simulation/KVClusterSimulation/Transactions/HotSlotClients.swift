import KVBase
import KVController
import KVNode
import KVRequests
import KVSimulation

/// Clients that use MSET and expiring keys in the slots through which other clients' transactions pass their data.
struct HotSlotClients {
    /// A key that is written once, so it must stay absent after a read has missed it.
    private final class ExpiringKey {
        let name: String
        var isGone = false

        init(_ name: String) { self.name = name }
    }

    private let caller: Caller
    private let rounds: RoundLedger
    /// Two keys in different slots of one shard, which are always written together.
    private let pair: [String]

    private var random: SeededRandomness { caller.random }
    private var hotTag: String { "{aside-\(random.below(8))}" }

    init(_ caller: Caller, _ rounds: RoundLedger) {
        (self.caller, self.rounds) = (caller, rounds)
        let map = caller.cluster.shardMap
        let shard = { (key: String) in map?.shard(of: Slot(key: Array(key.utf8))) }
        pair = Array((0...).lazy.map { "{aside-\($0)}pair" }.filter { shard($0) == shard("{aside-0}") }.prefix(2))
    }

    func begin() {
        writePair()
        readPair()
        letKeyExpire()
    }

    /// A program that also reads a key of some other slot, and declares only some of its keys.
    private func job(_ commands: [KeyCommand]) -> RequestBatch {
        RequestBatch([.get(hotTag + "other")] + commands).asProgram(isCommitted: true, declaring: random.below(4))
    }

    private func writePair() {
        caller.pause(times: 4) {
            let value = caller.newElement().element
            var batch = RequestBatch((random.chance(0.5) ? pair : pair.reversed()).map { .set($0, to: value) })
            batch.joinLast(2)
            random.pick(caller.hosts())?.node?.submit(batch, to: CallbackSink { _ in })
            writePair()
        }
    }

    private func readPair() {
        caller.pause {
            caller.send(job(pair.map { .get($0) })) { outcome in
                defer { readPair() }
                guard let values = try? outcome.reply?.parts.map({ try $0.get().elements }) else { return }
                rounds.count(.pairRead)
                if values[1] != values[2] { caller.report(RoundInvariant.wholeMSET.rawValue, "\(pair): \(values)") }
            }
        }
    }

    private func letKeyExpire() {
        caller.pause {
            let key = ExpiringKey(hotTag + "expiring-\(caller.newElement())")
            caller.send(RequestBatch([.put(key.name, .none, .after(milliseconds: 30))])) { outcome in
                guard outcome.reply != nil else { return letKeyExpire() }
                read(key, extending: false) {}
                read(key, extending: true, then: letKeyExpire)
            }
        }
    }

    /// Reads the key repeatedly, and stops after one more read once the key was found expired.
    private func read(_ key: ExpiringKey, extending: Bool, then next: @escaping () -> Void) {
        caller.pause {
            let wasGone = key.isGone
            let extend = KeyCommand.expire(key.name, milliseconds: UInt64(1 + random.below(40)))
            caller.send(extending ? job([.get(key.name), extend]) : RequestBatch([.get(key.name)])) { outcome in
                let found = extending ? try? outcome.reply?.parts[1].get().outcome : outcome.reply?.outcome
                if found == .absent, !exchange(&key.isGone, with: true) { rounds.count(.expired) }
                if found == .found, wasGone {
                    caller.report(RoundInvariant.expiryIsFinal.rawValue, "\(key.name) is back")
                }
                if wasGone { next() } else { read(key, extending: extending, then: next) }
            }
        }
    }
}
