/**
 * Encoding of a command's stamp: a marker byte and a msgpack array after the command's body. Consul and earlier releases
 * ignore bytes after the body, and no RPC argument can reach them, so a caller cannot forge a stamp.
 */
import type { Stamp } from '../../model/command.ts'
import { MsgpackError, Reader, type Writer } from '../msgpack/msgpack.ts'

/** The one byte that starts no msgpack value. */
const MARKER = 0xc1
const FIELD_COUNT = 3

export function writeStamp(w: Writer, { time, accessor, devRetention }: Stamp): void {
  w.byte(MARKER)
  w.arrayHeader(FIELD_COUNT)
  w.int(Math.floor(time))
  w.text(accessor)
  if (devRetention === undefined) w.nil()
  else w.int(devRetention)
}

/**
 * Later versions may append fields.
 * @param at the end of the command's body
 * @returns undefined if what follows is not a stamp
 */
export function readStamp(data: Uint8Array, at: number): Stamp | undefined {
  if (data[at] !== MARKER) return undefined
  const r = new Reader(data, at + 1)
  try {
    if (r.arrayHeader() < FIELD_COUNT) return undefined
    const stamp: Stamp = { time: r.int(), accessor: r.text() }
    if (!r.nil()) stamp.devRetention = r.int()
    return stamp
  } catch (error) {
    if (error instanceof MsgpackError) return undefined
    throw error
  }
}
