/** Splits a page of the record into the messages between servers. */
import type { UseNote, UsePage, UseRow } from '../../model/cluster/use.ts'

/** No token is checked for them, so they must fit the limit of small arguments, with the sender's fields. */
const MESSAGE_BYTES_MAX = 240 << 10
/** The names of the fields, and those that are no free text. */
const FIELD_BYTES = 200
const BYTES_PER_CHAR_MAX = 3

function bytesOf(item: UseRow | UseNote): number {
  const more = 'accessor' in item ? item.id.length + item.accessor.length + item.node.length + item.address.length : 0
  return FIELD_BYTES + BYTES_PER_CHAR_MAX * (item.name.length + more)
}

/** The notes stay last. */
export function messagesOf({ Rows, Notes }: UsePage): UsePage[] {
  const messages: UsePage[] = []
  let room = 0
  for (const item of [...Rows, ...Notes]) {
    if (bytesOf(item) > room) {
      messages.push({ Rows: [], Notes: [] })
      room = MESSAGE_BYTES_MAX
    }
    room -= bytesOf(item)
    const message = messages.at(-1)!
    if ('accessor' in item) message.Rows.push(item)
    else message.Notes.push(item)
  }
  return messages
}
