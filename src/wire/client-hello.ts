/**
 * Reads the server name (SNI, RFC 6066) from the start of a TLS connection. Whether a client must present a certificate
 * depends on it, which Node's own SNI callback cannot change.
 */

const HANDSHAKE_RECORD = 22
const CLIENT_HELLO = 1
const RECORD_HEADER_BYTES = 5
const RECORD_BYTES_MAX = 1 << 14
/** The handshake header, the version and the random. */
const FIXED_BYTES = 4 + 2 + 32
const SERVER_NAME = 0
const HOST_NAME = 0

/** The number of bytes that `serverNameOf` needs: at most one record. It may grow once `start` has that many. */
export function helloBytesNeeded(start: Uint8Array): number {
  if (start.length > 0 && start[0] !== HANDSHAKE_RECORD) return 1
  if (start.length < RECORD_HEADER_BYTES) return RECORD_HEADER_BYTES
  return RECORD_HEADER_BYTES + Math.min(RECORD_BYTES_MAX, (start[3]! << 8) | start[4]!)
}

/** @returns the name in lower case; "" if the first record has none, or is not a ClientHello */
export function serverNameOf(start: Uint8Array): string {
  const record = start.subarray(RECORD_HEADER_BYTES, helloBytesNeeded(start))
  if (record[0] !== CLIENT_HELLO) return ''
  const uint16 = (at: number) => ((record[at] ?? 0) << 8) | (record[at + 1] ?? 0)
  let at = FIXED_BYTES
  // Skip the session ID, the cipher suites, the compression methods and the length of the extensions.
  at += 1 + (record[at] ?? 0)
  at += 2 + uint16(at)
  at += 1 + (record[at] ?? 0)
  for (at += 2; at + 4 <= record.length; at += 4 + uint16(at + 2)) {
    if (uint16(at) !== SERVER_NAME) continue
    const [nameAt, length] = [at + 9, uint16(at + 7)]
    if (record[at + 6] !== HOST_NAME || nameAt + length > record.length) return ''
    return Buffer.from(record.subarray(nameAt, nameAt + length))
      .toString('latin1')
      .toLowerCase()
  }
  return ''
}
