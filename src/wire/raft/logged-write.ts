/**
 * Encoding of a write's identity in its log entry: a msgpack array after the command's body and stamp. Consul and
 * earlier releases ignore those bytes, and no RPC argument can reach them.
 */
import type { LoggedWrite } from '../../model/write-id.ts'
import { MsgpackError, type Reader, type Writer } from '../msgpack/msgpack.ts'
import { int, list } from '../schema.ts'

/**
 * The sender, the sequence number and the floor; then the reply, which may be empty; then, in a fence, what is given
 * up.
 */
const [PLAIN_FIELDS, REPLY_FIELDS, FENCE_FIELDS] = [3, 4, 7]
const numbers = list(int)

export function writeLoggedWrite(w: Writer, { Sender, Seq, Floor, reply, givenUp }: LoggedWrite): void {
  const count = givenUp !== undefined ? FENCE_FIELDS : reply !== undefined ? REPLY_FIELDS : PLAIN_FIELDS
  w.arrayHeader(count)
  w.text(Sender)
  w.int(Seq)
  w.int(Floor)
  if (count >= REPLY_FIELDS) w.text(reply ?? '')
  if (givenUp === undefined) return
  w.int(givenUp.Revision)
  w.int(givenUp.Epoch)
  numbers.write(w, givenUp.Canceled as number[] | null)
}

/** Later versions may append fields to a fence. @returns undefined if what follows is not an identity */
export function readLoggedWrite(r: Reader): LoggedWrite | undefined {
  try {
    const count = r.remaining > 0 && r.isList() ? r.arrayHeader() : 0
    if (count < PLAIN_FIELDS) return undefined
    const write: LoggedWrite = { Sender: r.text(), Seq: r.int(), Floor: r.int() }
    if (count >= REPLY_FIELDS) write.reply = r.text() || undefined
    if (count >= FENCE_FIELDS) write.givenUp = { Revision: r.int(), Epoch: r.int(), Canceled: numbers.read(r) }
    return write
  } catch (error) {
    if (error instanceof MsgpackError) return undefined
    throw error
  }
}
