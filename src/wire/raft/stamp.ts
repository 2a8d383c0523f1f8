/**
 * Encoding of a command's stamp: a marker byte and a msgpack array after the command's body. Consul and earlier
 * releases ignore bytes after the body, and no RPC argument can reach them, so a caller cannot forge a stamp.
 */
import type { Cause } from '../../model/catalog/origin.ts'
import type { Stamp } from '../../model/command.ts'
import { MsgpackError, type Reader, type Writer } from '../msgpack/msgpack.ts'

/** The one byte that starts no msgpack value. */
const MARKER = 0xc1
const FIELD_COUNT = 3
/** With the origin's cause, accessor ID and address, and the name of a new leader. Each may be empty. */
const LONG_FIELD_COUNT = 7
/** With the identity of a login. */
const NAMED_FIELD_COUNT = 8

export function writeStamp(w: Writer, { time, accessor, devRetention, origin, leader, identity }: Stamp): void {
  const isLong = origin !== undefined || leader !== undefined || identity !== undefined
  w.byte(MARKER)
  w.arrayHeader(identity !== undefined ? NAMED_FIELD_COUNT : isLong ? LONG_FIELD_COUNT : FIELD_COUNT)
  w.int(Math.floor(time))
  w.text(accessor)
  if (devRetention === undefined) w.nil()
  else w.int(devRetention)
  if (isLong) for (const text of [origin?.Cause, origin?.AccessorID, origin?.Address, leader]) w.text(text ?? '')
  if (identity !== undefined) w.text(identity)
}

/**
 * Later versions may append fields.
 * @param r at the end of the command's body; afterwards at the end of the stamp
 * @returns undefined if what follows is not a stamp
 */
export function readStamp(data: Uint8Array, r: Reader): Stamp | undefined {
  if (data[r.at] !== MARKER) return undefined
  r.at += 1
  try {
    const count = r.arrayHeader()
    if (count < FIELD_COUNT) return undefined
    const stamp: Stamp = { time: r.int(), accessor: r.text() }
    if (!r.nil()) stamp.devRetention = r.int()
    const isLong = count >= LONG_FIELD_COUNT
    if (isLong) {
      const origin = { Cause: r.text() as Cause | '', AccessorID: r.text(), Address: r.text() }
      const leader = r.text()
      if (origin.Cause !== '') stamp.origin = { ...origin, Cause: origin.Cause }
      if (leader !== '') stamp.leader = leader
    }
    const identity = count >= NAMED_FIELD_COUNT ? r.text() : ''
    if (identity !== '') stamp.identity = identity
    for (let field = isLong ? NAMED_FIELD_COUNT : FIELD_COUNT; field < count; field++) r.skip()
    return stamp
  } catch (error) {
    if (error instanceof MsgpackError) return undefined
    throw error
  }
}
