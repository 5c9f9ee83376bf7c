/** Parses the parts of a ClientHello that are needed before the handshake starts (RFC 8446 §4.1.2, §5.1). */

/** The type of a handshake record, with which every TLS connection begins. */
export const TLS_HANDSHAKE = 0x16
const RECORD_HEADER_BYTES = 5
const RECORD_BYTES_MAX = 2 ** 14
/**
 * The offset of the session id in a ClientHello: after the record and message headers, the version and the random
 * bytes.
 */
const SESSION_ID_AT = RECORD_HEADER_BYTES + 4 + 2 + 32
/** The number of the extension for ALPN (RFC 7301). */
const ALPN = 16

/**
 * Returns how many bytes of a connection must have arrived for its first TLS record to be complete. While the record's
 * header is incomplete, returns the length of the header.
 */
export function firstRecordBytes(bytes: Buffer): number {
  const length = bytes.length < RECORD_HEADER_BYTES ? 0 : bytes.readUInt16BE(3)
  // Do not wait for the rest of an oversized record: OpenSSL refuses it as soon as it reads the header.
  return RECORD_HEADER_BYTES + (length > RECORD_BYTES_MAX ? 0 : length)
}

/** Whether the ClientHello in the first record has the extension for ALPN. False for anything that is malformed. */
export function offersProtocols(bytes: Buffer): boolean {
  const record = bytes.subarray(0, firstRecordBytes(bytes))
  try {
    const cipherSuitesAt = SESSION_ID_AT + 1 + record.readUInt8(SESSION_ID_AT)
    const compressionAt = cipherSuitesAt + 2 + record.readUInt16BE(cipherSuitesAt)
    const extensionsAt = compressionAt + 1 + record.readUInt8(compressionAt)
    for (let at = extensionsAt + 2; at < record.length; at += 4 + record.readUInt16BE(at + 2)) {
      if (record.readUInt16BE(at) === ALPN) return true
    }
  } catch {
    // The ClientHello is truncated. The TLS handshake will report the error.
  }
  return false
}
