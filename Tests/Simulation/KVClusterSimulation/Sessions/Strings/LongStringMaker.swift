import KVRequests
import KVSimulation

/// Makes up values and commands whose lengths and offsets lie around the thresholds of long strings.
struct LongStringMaker {
    private let random: SeededRandomness
    private let pageSize: StringPageSize

    init(_ random: SeededRandomness, _ pageSize: StringPageSize) { (self.random, self.pageSize) = (random, pageSize) }

    /// A value that starts with `label`, and has stretches of zeros, so that some of its pages are not stored.
    func value(_ label: String) -> String {
        var (text, rest) = (label, length() - label.utf8.count)
        while rest > 0 {
            let count = random.chance(0.4) ? rest : 1 + random.below(rest)
            let first = ShortForm.counting.lowerBound + UInt8(random.below(ShortForm.counting.count))
            text += ShortForm.run(from: random.chance(0.25) ? 0 : first, count: count)
            rest -= count
        }
        return ShortForm.text(of: ShortForm.bytes(of: text))
    }

    func read(_ key: Int) -> ModelCommand {
        switch random.below(12) {
        case 0..<5: ModelCommand(.get, [key])
        case 5..<8: ModelCommand(.getrange, [key], range())
        case 8: ModelCommand(.bitcount, [key], range())
        case 9: ModelCommand(.getbit, [key], [bitOffset()])
        case 10: ModelCommand(.bitpos, [key], ["1"])
        default: ModelCommand(.strlen, [key])
        }
    }

    /// A write to a part of a string, or a BITOP of the `sources`.
    func edit(_ key: Int, sources: [Int], label: String) -> ModelCommand {
        switch random.below(10) {
        case 0..<4: return ModelCommand(.setrange, [key], [String(offset()), value(label)])
        case 4..<7: return ModelCommand(.setbit, [key], [bitOffset(), String(random.below(2))])
        case 7, 8:
            let width = 1 + random.below(40)
            let field = ["u\(width)", bitOffset(), String(random.below(1 << width))]
            return ModelCommand(.bitfield, [key], [random.chance(0.5) ? "set" : "incrby"] + field)
        default:
            let operation = ["and", "or", "xor", "not"][random.below(4)]
            return ModelCommand(.bitop, [key] + (operation == "not" ? [sources[0]] : sources), [operation])
        }
    }

    private func length() -> Int {
        let (edited, whole, sent) = (
            pageSize.editedInRowBytesMax, pageSize.wholeInRowBytesMax, pageSize.wholeTransferBytesMax
        )
        switch random.below(10) {
        case 0..<4: return random.below(2 * edited)
        case 4: return [edited, whole, sent][random.below(3)] + random.below(2)
        case 5, 6: return whole + random.below(whole)
        default: return sent + random.below(sent / 2)
        }
    }

    /// An offset that is often next to the border of a page, and sometimes beyond the first map of pages.
    private func offset() -> Int {
        let page = random.below([3, 8, 8, 200, 600, 1_200][random.below(6)])
        return max(0, page * pageSize.bytes + (random.chance(0.5) ? random.below(3) - 1 : random.below(pageSize.bytes)))
    }

    private func bitOffset() -> String { String(offset() * 8 + random.below(8)) }

    private func range() -> [String] {
        let start = offset()
        let bounds = [[0, -1], [start, -1], [-1 - start, -1], [start, start + length()], [start, -1 - offset()]]
        return bounds[random.below(bounds.count)].map { String($0) }
    }
}
