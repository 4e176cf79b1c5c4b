import KVRequests

// Commands that read or write a hash's fields, and remove them or change their expiry in the same step.

extension CommandRun {
    /// HGETDEL.
    func getAndRemoveFields() throws {
        let hash = try edit(arguments[0], .hash)
        try replyWithValues(of: fieldNames(), in: hash) { hash, name, _ in try hash.remove(name) }
    }

    /// HGETEX.
    func getAndExpireFields() throws {
        let hash = try edit(arguments[0], .hash)
        let options = try FieldOptions(self)
        var event: KeyEvent?
        try replyWithValues(of: options.fields, in: hash) { hash, name, field in
            switch options.expiry {
            case .set(let moment) where moment <= workspace.context.time:
                try hash.remove(name)
                event = .hdel
            case .set(let moment):
                try setExpiry(moment, name, field, in: hash)
                event = .hexpire
            case .remove where field.expiresAt != 0:
                try setExpiry(0, name, field, in: hash)
                event = .hpersist
            case .remove, .keep: break
            }
        }
        if let event { notice(event, arguments[0]) }
    }

    /// HSETEX, which sets all fields or none.
    func setAndExpireFields() throws {
        let options = try FieldOptions(self)
        let hash = try editOrCreate(arguments[0], .hash)
        let names = stride(from: options.fields.startIndex, to: options.fields.endIndex, by: 2)
        if let mustExist = options.mustExist {
            guard try names.allSatisfy({ try (hash.field(arguments[$0]) != nil) == mustExist }) else { return reply(0) }
        }
        notice(.hset, arguments[0])
        switch options.expiry {
        case .remove: for index in names { try hash.setField(arguments[index], to: arguments[index + 1]) }
        case .keep: for index in names { try hash.updateField(arguments[index]) { _ in arguments[index + 1] } }
        case .set(let moment) where moment <= workspace.context.time:
            for index in names { try hash.remove(arguments[index]) }
            notice(.hdel, arguments[0])
        case .set(let moment):
            for index in names { try hash.setField(arguments[index], to: arguments[index + 1], expiresAt: moment) }
            notice(.hexpire, arguments[0])
        }
        reply(1)
    }

    /// Replies with the value of each field, and calls `change` after reading a field that exists.
    private func replyWithValues(
        of names: Slice<CallArguments>,
        in hash: StoredCollection?,
        change: (StoredCollection, Bytes, Field) throws -> Void
    ) throws {
        reply(.array(names.count))
        for name in names {
            guard let hash, let field = try hash.field(name) else {
                reply(.null)
                continue
            }
            try reply(hash.value(of: field))
            try change(hash, name, field)
        }
    }
}
