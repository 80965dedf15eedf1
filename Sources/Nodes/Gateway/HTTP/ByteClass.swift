/// Where HTTP allows a byte. A table gives all classes of a byte at once, so one pass answers several questions.
struct ByteClass: OptionSet {
    let rawValue: UInt8

    /// In a method or field name (RFC 9110 §5.6.2).
    static var token: Self { Self(rawValue: 1) }
    /// In a field value (RFC 9110 §5.5).
    static var field: Self { Self(rawValue: 2) }
    static var host: Self { Self(rawValue: 4) }
    /// In a request's target, which may have UTF-8.
    static var target: Self { Self(rawValue: 8) }
    static var ascii: Self { Self(rawValue: 16) }
    /// It means itself in a URL, unlike a percent sign and a plus sign.
    static var literal: Self { Self(rawValue: 32) }
    /// Proxies may change or drop other bytes in a header field.
    static var visibleASCII: Self { [.target, .ascii] }

    fileprivate static let table = (UInt8.min...UInt8.max).map { byte in
        let isVisible = byte > 0x20 && byte < 0x7F
        var classes: ByteClass = []
        if isVisible, !#""(),/:;<=>?@[\]{}"#.utf8.contains(byte) { classes.insert(.token) }
        if byte >= 0x20 && byte != 0x7F || byte == 0x09 { classes.insert(.field) }
        if isVisible, !##"/?#@\"<>^`{|}"##.utf8.contains(byte) { classes.insert(.host) }
        if isVisible || byte > 0x7F { classes.insert(.target) }
        if byte <= 0x7F { classes.insert(.ascii) }
        if !"%+".utf8.contains(byte) { classes.insert(.literal) }
        return classes.rawValue
    }
}

extension Bytes {
    /// The classes that all these bytes have.
    var classes: ByteClass {
        ByteClass.table.withUnsafeBufferPointer { table in
            ByteClass(rawValue: UnsafeBufferPointer(rebasing: self).reduce(.max) { $0 & table[Int($1)] })
        }
    }
}
