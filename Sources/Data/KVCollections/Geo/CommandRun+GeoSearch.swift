import KVRequests

extension CommandRun {
    private struct Match {
        let member: Bytes
        let score: Double
        let meters: Double
        /// The order in which the match was found; breaks ties between equal distances.
        let number: Int

        var size: Int { member.count + 64 }
    }

    /// The cost that is charged to the command's work budget for computing the distance to one candidate.
    private static let candidateWorkBytes = 256
    /// A search with COUNT discards its worst matches once it has collected `2 * COUNT + surplusMatchesMax` matches.
    private static let surplusMatchesMax = 1_024

    /// GEOSEARCH, GEORADIUS and their other forms.
    func searchArea() throws {
        let set = try read(arguments[command.storesInFirstKey ? 1 : 0], .sortedSet)
        let search = try GeoSearch(self, in: set)
        var (matches, metersPerUnit) = ([Match](), 1.0)
        if let set, let area = search.area {
            (matches, metersPerUnit) = (try find(search, in: area, of: set), area.metersPerUnit)
        }
        if let key = search.destination {
            let destination = replace(key, .sortedSet)
            for match in matches {
                let score = search.storesDistance ? match.meters / metersPerUnit : match.score
                try destination.add(Element(member: match.member, score: score))
            }
            if !matches.isEmpty { notice(command == .geosearchstore ? .geosearchstore : .georadiusstore, key) }
            return reply(matches.count)
        }
        reply(.array(matches.count))
        let detailCount = search.detailCount
        for match in matches {
            if detailCount > 0 { reply(.array(1 + detailCount)) }
            try reply(match.member)
            if search.withDistance { try reply(distance: match.meters / metersPerUnit) }
            if search.withHash { reply(.integer(Int64(truncatingIfNeeded: GeoCell(score: match.score).bits))) }
            if search.withCoordinates { try reply(coordinatesOf: GeoPoint(score: match.score)) }
        }
    }

    private func find(_ search: GeoSearch, in area: GeoArea, of set: StoredCollection) throws -> [Match] {
        let wanted = search.count ?? .max
        var (matches, found, keptBytes, heldBytes) = ([Match](), 0, 0, 0)
        var isDone: Bool { search.takesAny && found >= wanted }
        func keepBest() {
            if let order = search.order {
                let sign: Double = order == .nearestFirst ? 1 : -1
                matches.sort { ($0.meters * sign, $0.number) < ($1.meters * sign, $1.number) }
            }
            while matches.count > wanted { keptBytes -= matches.removeLast().size }
        }
        for cell in area.cells where !isDone {
            let range = SortedRange.scores(SortableScore(cell.scores.lowerBound), SortableScore(cell.scores.upperBound))
            try set.visit(range.resolve(in: set)) { element in
                try workspace.spend(Self.candidateWorkBytes)
                guard let meters = area.meters(to: GeoPoint(score: element.score)) else { return true }
                // Copy the member, so that its page can be freed.
                matches.append(
                    Match(member: Array(element.member)[...], score: element.score, meters: meters, number: found)
                )
                found += 1
                keptBytes += matches[matches.count - 1].size
                // Discarding matches frees memory, so charge only the peak usage to the memory limit.
                if keptBytes > heldBytes {
                    try workspace.hold(keptBytes - heldBytes)
                    heldBytes = keptBytes
                }
                if (matches.count - Self.surplusMatchesMax) / 2 >= wanted { keepBest() }
                return !isDone
            }
        }
        keepBest()
        return matches
    }
}
