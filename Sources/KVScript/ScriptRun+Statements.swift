extension ScriptRun {
    /// Runs a block.
    func run(_ block: Range<Int>, _ frame: Frame) throws(ScriptError) -> Flow {
        try deeper()
        defer { shallower() }
        for index in block {
            try spend()
            switch try run(script.statements[index], frame) {
            case .onward: continue
            case let ended: return ended
            }
        }
        return .onward
    }

    private func run(_ statement: Script.Statement, _ frame: Frame) throws(ScriptError) -> Flow {
        switch statement {
        case .local(let slot, let count, let list): try declare(slot, count, try values(list, frame), frame)
        case .localFunction(let slot, let function):
            frame.cells[slot] = Cell(.null)
            frame.cells[slot].value = try value(function, frame)
        case .assign(let targets, let list): try assign(targets, list, frame)
        case .call(let call): _ = try values(of: call, frame)
        case .block(let body): return try run(body, frame)
        case .whileLoop(let condition, let body): return try loop(body, while: condition, frame)
        case .repeatLoop(let body, let condition): return try loop(body, until: condition, frame)
        case .choice(let branches, let otherwise): return try choose(branches, otherwise, frame)
        case .count(let slot, let from, let to, let by, let body):
            let step = if let by { try value(by, frame) } else { ScriptValue.number(1) }
            return try count(slot, (try value(from, frame), try value(to, frame), step), body, frame, from)
        case .each(let slot, let count, let list, let body):
            return try each(slot, count, try values(list, frame), body, frame, script.lists[list.lowerBound])
        case .giveBack(let list): return .gaveBack(try values(list, frame))
        case .callLast(let call): return try callLast(call, frame)
        case .leave: return .left
        }
        return .onward
    }

    /// Leaves the call of a function of the script to whoever runs this one: however many follow each other, they take no stack.
    private func callLast(_ index: Int, _ frame: Frame) throws(ScriptError) -> Flow {
        let (called, arguments) = try callee(of: index, frame)
        guard case .function(let function) = called, case .closure(let body, let captured) = function.kind,
            function.chunk == number
        else { return .gaveBack(try call(called, arguments, at: index) { nameOfCallee(at: index, called) }) }
        next = LastCall(function: body, captured: captured, arguments: arguments, line: Int(script.lines[index]))
        return .callsLast
    }

    private func declare(_ slot: Int, _ count: Int, _ values: [ScriptValue], _ frame: Frame) throws(ScriptError) {
        try spend(bytes: 32 * count)
        for index in 0..<count { frame.cells[slot + index] = Cell(index < values.count ? values[index] : .null) }
    }

    /// Where a value goes to, once what names the place was worked out.
    private enum Destination {
        case cell(Cell)
        case element(ScriptTable, ScriptValue, at: Int)
    }

    /// What names the places is worked out first, then the values; they are assigned from the last to the first, as Lua 5.1 does.
    private func assign(_ targets: Range<Int>, _ list: Range<Int>, _ frame: Frame) throws(ScriptError) {
        if targets.count == 1, list.count == 1 {
            let destination = try destination(script.lists[targets.lowerBound], frame)
            return try assign(destination, try value(script.lists[list.lowerBound], frame))
        }
        var destinations: [Destination] = []
        for target in script.lists[targets] { destinations.append(try destination(target, frame)) }
        let values = try values(list, frame)
        for (number, destination) in destinations.enumerated().reversed() {
            try assign(destination, number < values.count ? values[number] : .null)
        }
    }

    private func destination(_ target: Int, _ frame: Frame) throws(ScriptError) -> Destination {
        switch script.expressions[target] {
        case .local(let slot, _): return .cell(frame.cells[slot])
        case .captured(let index, _): return .cell(frame.captured[index])
        case .element(let owner, let key):
            let holder = try self.value(owner, frame)
            guard case .table(let table) = holder else {
                throw fault("attempt to index \(description(of: owner, holder))", at: target)
            }
            return .element(table, try self.value(key, frame), at: target)
        default: throw fault("Attempt to modify a readonly table", at: target)
        }
    }

    private func assign(_ destination: Destination, _ value: ScriptValue) throws(ScriptError) {
        switch destination {
        case .cell(let cell): cell.value = value
        case .element(let table, let key, let target): try set(table, key, value, at: target)
        }
    }

    /// Sets a key of a table, unless it can be none.
    func set(_ table: ScriptTable, _ key: ScriptValue, _ value: ScriptValue, at index: Int) throws(ScriptError) {
        guard table.use == .free else { throw fault("Attempt to modify a readonly table", at: index) }
        if key.isNull { throw fault("table index is nil", at: index) }
        if case .number(let number) = key, number.isNaN { throw fault("table index is NaN", at: index) }
        try spend(lookingFor: key)
        try spend(bytes: 64)
        table.set(key, value)
    }

    // MARK: Loops

    private func loop(_ body: Range<Int>, while condition: Int, _ frame: Frame) throws(ScriptError) -> Flow {
        while try value(condition, frame).isTrue {
            try spend()
            switch try run(body, frame) {
            case .onward: continue
            case .left: return .onward
            case let ended: return ended
            }
        }
        return .onward
    }

    private func loop(_ body: Range<Int>, until condition: Int, _ frame: Frame) throws(ScriptError) -> Flow {
        repeat {
            try spend()
            switch try run(body, frame) {
            case .onward: continue
            case .left: return .onward
            case let ended: return ended
            }
        } while try !value(condition, frame).isTrue
        return .onward
    }

    private func choose(_ branches: Range<Int>, _ otherwise: Range<Int>, _ frame: Frame) throws(ScriptError) -> Flow {
        for index in branches where try value(script.branches[index].condition, frame).isTrue {
            return try run(script.branches[index].body, frame)
        }
        return try run(otherwise, frame)
    }

    private func count(
        _ slot: Int,
        _ bounds: (from: ScriptValue, to: ScriptValue, step: ScriptValue),
        _ body: Range<Int>,
        _ frame: Frame,
        _ index: Int
    ) throws(ScriptError) -> Flow {
        guard var number = bounds.from.number else { throw fault("'for' initial value must be a number", at: index) }
        guard let last = bounds.to.number else { throw fault("'for' limit must be a number", at: index) }
        guard let step = bounds.step.number else { throw fault("'for' step must be a number", at: index) }
        while step > 0 ? number <= last : number >= last {
            try spend(bytes: 32)
            frame.cells[slot] = Cell(.number(number))
            switch try run(body, frame) {
            case .onward: number += step
            case .left: return .onward
            case let ended: return ended
            }
        }
        return .onward
    }

    private func each(
        _ slot: Int,
        _ count: Int,
        _ iterator: [ScriptValue],
        _ body: Range<Int>,
        _ frame: Frame,
        _ index: Int
    ) throws(ScriptError) -> Flow {
        let (step, state) = (iterator.first ?? .null, iterator.count > 1 ? iterator[1] : .null)
        var control = iterator.count > 2 ? iterator[2] : .null
        while true {
            let values = try call(step, [state, control], at: index) { "a \(step.typeName) value" }
            control = values.first ?? .null
            if control.isNull { return .onward }
            try spend()
            try declare(slot, count, values, frame)
            switch try run(body, frame) {
            case .onward: continue
            case .left: return .onward
            case let ended: return ended
            }
        }
    }
}
