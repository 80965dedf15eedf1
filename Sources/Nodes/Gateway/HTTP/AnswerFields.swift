internal import HTTPTypes

/// An answer's header fields, without those that `AnswerHead` adds.
enum AnswerFields: Sendable {
    /// Those of most answers, which are written without building a list.
    /// - Parameter revision: becomes the ETag.
    case json(revision: UInt64? = nil, requestID: String? = nil)
    case list(HTTPFields)

    var list: HTTPFields {
        switch self {
        case .list(let fields): return fields
        case .json(let revision, let requestID):
            var fields: HTTPFields = [.contentType: "application/json", .cacheControl: "no-store"]
            fields[.eTag] = revision.map { "\"\($0)\"" }
            var all = AnswerFields.list(fields)
            if let requestID { all.complete(requestID: requestID) }
            return all.list
        }
    }

    /// Adds the fields that every answer has.
    /// - Parameter requestID: visible ASCII.
    mutating func complete(requestID: String) {
        switch self {
        case .json(let revision, _): self = .json(revision: revision, requestID: requestID)
        case .list(var fields):
            fields[.requestID] = requestID
            fields[.contentTypeOptions] = "nosniff"
            self = .list(fields)
        }
    }

    /// At least the number of bytes that `write` needs.
    var byteCountMax: Int {
        guard case .json(_, let requestID?) = self else {
            return list.reduce(0) { $0 + $1.name.rawName.utf8.count + $1.value.utf8.count + ": \r\n".utf8.count }
        }
        // The fixed text below has less than 128 bytes.
        return 128 + ByteCursor.digitsMax + requestID.utf8.count
    }

    func write(to cursor: inout ByteCursor) {
        guard case .json(let revision, let requestID?) = self else {
            for field in list { cursor.write(string: "\(field.name.rawName): \(field.value)\r\n") }
            return
        }
        cursor.write("Content-Type: application/json\r\nCache-Control: no-store\r\n")
        if let revision {
            cursor.write("ETag: \"")
            cursor.write(number: revision)
            cursor.write("\"\r\n")
        }
        cursor.write("X-Request-ID: ")
        cursor.write(string: requestID)
        cursor.write("\r\nX-Content-Type-Options: nosniff\r\n")
    }
}
