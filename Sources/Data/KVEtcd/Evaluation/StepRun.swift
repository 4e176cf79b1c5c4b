import KVBase

/// Runs one call of the KV service, and writes its response.
///
/// 1. All comparisons, including nested ones, see the state before the call.
/// 2. The chosen steps are checked against that state too.
/// 3. The steps run in order, and each sees the earlier ones.
struct StepRun {
    let view: EtcdView
    /// Nil for a call that only reads.
    let editor: KeyEditor?

    /// A step, and for a transaction the branch that its comparisons chose.
    private struct Choice {
        let step: EtcdStep
        var hasSucceeded = false
        var branch: [Choice] = []

        func forEachStep(_ body: (EtcdStep) throws -> Void) throws {
            for choice in branch {
                try body(choice.step)
                try choice.forEachStep(body)
            }
        }
    }

    func run(_ step: EtcdStep) throws -> [UInt8] {
        let choice = try choose(step)
        try choice.forEachStep {
            guard case .put(let put) = $0 else { return }
            if put.keepsValue || put.keepsLease, try view.head(of: put.key) == nil { throw EtcdRefusal.keyNotFound }
            try checkLease(of: put)
        }
        try choice.forEachStep {
            if case .range(let range) = $0, range.revision != 0 { try view.state.checkIsReadable(range.revision) }
        }
        if case .put(let put) = step { try checkLease(of: put) }
        return try perform(choice)
    }

    private func checkLease(of put: EtcdPut) throws {
        if put.lease != 0, try view.lease(put.lease) == nil { throw EtcdRefusal.leaseNotFound }
    }

    // MARK: Comparing

    private func choose(_ step: EtcdStep) throws -> Choice {
        guard case .transaction(let transaction) = step else { return Choice(step: step) }
        let hasSucceeded = try transaction.comparisons.allSatisfy(holds)
        let branch = try (hasSucceeded ? transaction.success : transaction.failure).map(choose)
        return Choice(step: step, hasSucceeded: hasSucceeded, branch: branch)
    }

    private func holds(_ comparison: EtcdComparison) throws -> Bool {
        var (walk, isEmpty) = (try KeyWalk(comparison.keys, at: view.state.revision, view), true)
        while let version = try walk.next() {
            guard try holds(comparison, for: version.head) else { return false }
            isEmpty = false
        }
        // For an absent key, all numeric fields compare as 0, and a comparison of the value fails.
        return try !isEmpty || (comparison.target != .value && holds(comparison, for: EtcdHead()))
    }

    private func holds(_ comparison: EtcdComparison, for head: EtcdHead) throws -> Bool {
        func relation(of number: Int64) -> EtcdComparison.Relation {
            number == comparison.number ? .equal : number < comparison.number ? .less : .greater
        }
        func relation(of value: ArraySlice<UInt8>) -> EtcdComparison.Relation {
            value == comparison.value[...]
                ? .equal : value.lexicographicallyPrecedes(comparison.value) ? .less : .greater
        }
        let found =
            switch comparison.target {
            case .version: relation(of: head.version)
            case .createRevision: relation(of: head.createRevision)
            case .modRevision: relation(of: head.place.revision)
            case .lease: relation(of: head.lease)
            case .value: relation(of: try view.chargedValue(of: head))
            }
        return comparison.relation == .notEqual ? found != .equal : found == comparison.relation
    }

    // MARK: Running

    private func perform(_ choice: Choice) throws -> [UInt8] {
        var message: [UInt8] = []
        switch (choice.step, editor) {
        case (.range(let range), _): _ = try RangeRead(range, view).run(mayCut: false, into: &message)
        case (.put(let put), let editor?): try run(put, editor, into: &message)
        case (.delete(let keys, let returnsPrevious), let editor?):
            var (walk, count) = (try KeyWalk(keys, at: view.state.revision, view), Int64(0))
            while let (key, head) = try walk.next() {
                if returnsPrevious { message.append(field: 3, key: key, head, value: try view.chargedValue(of: head)) }
                try view.charge(key.count)
                try editor.delete(key, head)
                count += 1
            }
            message.append(field: 2, count)
        case (.transaction, _):
            message.append(field: 2, choice.hasSucceeded)
            for inner in choice.branch { message.append(field: 3, bytes: try performNested(inner)) }
        case (_, nil): throw DecodingError.misplacedCommand
        }
        return message
    }

    /// Returns a `ResponseOp`.
    private func performNested(_ choice: Choice) throws -> [UInt8] {
        var (response, header, wrapped): ([UInt8], [UInt8], [UInt8]) = (try perform(choice), [], [])
        let (field, revision): (UInt8, Int64) =
            switch choice.step {
            case .range: (1, view.state.revision)
            case .put: (2, view.state.revision)
            case .delete: (3, view.state.revision)
            case .transaction: (4, 0)
            }
        // Each level of nesting copies the response again.
        if case .transaction = choice.step { try view.charge(response.count) }
        header.append(field: 3, revision)
        response.append(field: 1, bytes: header)
        wrapped.append(field: field, bytes: response)
        return wrapped
    }

    private func run(_ put: EtcdPut, _ editor: KeyEditor, into message: inout [UInt8]) throws {
        let previous = try view.head(of: put.key)
        var (value, lease) = (put.value[...], put.lease)
        if let previous {
            let oldValue = put.returnsPrevious || put.keepsValue ? try view.chargedValue(of: previous) : []
            if put.returnsPrevious { message.append(field: 2, key: put.key, previous, value: oldValue) }
            if put.keepsValue { value = oldValue }
            if put.keepsLease { lease = previous.lease }
        } else if put.keepsValue || put.keepsLease {
            throw EtcdRefusal.keyNotFound
        }
        try view.charge(put.key.count + value.count)
        try editor.put(put.key, value, lease: lease, replacing: previous)
    }
}
