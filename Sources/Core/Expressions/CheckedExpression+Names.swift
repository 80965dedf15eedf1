internal import HoldfastJSON

/// The checks that need one of the kind's states.
extension CheckedExpression {
    /// Refuses names that would silently be null, texts that were meant as members, and constants of the wrong type.
    /// - Parameters:
    ///   - named: the fields that the expression names like columns, as SQLite has found them.
    ///   - state: any state of the kind, as a type may write fields that it does not read.
    /// - Returns: false if further states must be checked: this one lacks a member, or has a text that is tested
    ///   against a number.
    package func checkNames(_ named: [String], in state: [UInt8]) throws(Mistake) -> Bool {
        let declared = Set(members ?? [])
        // Without the kind's members, a path may name an optional one that this state lacks.
        // `order-by NULL` is SQL for no order.
        let wanted = members == nil ? named : named + text.requiredMembers.filter { $0.lowercased() != "null" }
        guard let present = try? JSON.decode([String: JSONText].self, from: state) else { return true }
        let names = declared.union(present.keys)
        if let name = wanted.first(where: { !names.contains($0) }) { throw .noMember(name, among: names.sorted()) }
        let columns = names.union(ExpressionText.columns)
        if let name = text.doubtfulTexts.first(where: columns.contains) { throw .textOrMember(name) }
        if let name = text.arrayMembers.first(where: { present[$0]?.bytes.first == UInt8(ascii: "{") }) {
            throw .collection(name, isObject: true)
        }
        if let name = text.numberMembers.first(where: { present[$0]?.bytes.first.map("[{".utf8.contains) == true }) {
            throw .collection(name, isObject: false)
        }
        var isSettled = !(text.arrayMembers + text.numberMembers).contains { names.contains($0) && present[$0] == nil }
        for member in text.comparedMembers where !convertedFields.contains(member.name) {
            guard let value = present[member.name]?.bytes, let first = value.first, first != UInt8(ascii: "n") else {
                if names.contains(member.name) { isSettled = false }
                continue
            }
            if member.isWithNumber, "[{".utf8.contains(first) { throw .collection(member.name, isObject: false) }
            if member.isWithNumber, first == UInt8(ascii: "\"") {
                let content = String(decoding: value.dropFirst().dropLast(), as: UTF8.self)
                if member.isOrder || Self.spellsNumber(content) {
                    throw .otherType(member.name, isNumber: false)
                }
                isSettled = false
            } else if !member.isWithNumber, "-0123456789".utf8.contains(first) {
                throw .otherType(member.name, isNumber: true)
            }
        }
        return isSettled
    }

    /// Whether a reader would expect the text to equal a number.
    private static func spellsNumber(_ text: String) -> Bool {
        text.contains(where: \.isNumber) && text.allSatisfy { $0.isNumber || "+-.,eE ".contains($0) }
    }

    /// For `select`, which shows an unknown name as null. A word in double quotes may have been meant as a text.
    package func checkQuotedNames(_ named: [String], in state: [UInt8]) throws(Mistake) {
        guard let members, let present = try? JSON.decode([String: JSONText].self, from: state) else { return }
        let names = Set(members).union(present.keys)
        for name in named where text.quotedMembers.contains(name) && !names.contains(name) {
            throw .noMember(name, among: names.sorted())
        }
    }
}
