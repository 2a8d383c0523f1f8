/** Encodes subscription events as gRPC messages, and joins encoded ones into a batch without encoding them again. */
import type { Index, Millis } from '../../base/text/units.ts'
import type { SubscribeEvent } from '../../model/catalog/subscribe.ts'
import { Writer } from '../protobuf/writer.ts'
import { frame, PREFIX_BYTES } from './frames.ts'
import { subscribeEvent } from './subscribe.ts'

/** Field numbers of `Event` and `EventBatch`. */
const [INDEX, EVENT_BATCH, EVENTS] = [1, 4, 1]

const writer = new Writer()

export function eventFrame(event: SubscribeEvent): Uint8Array {
  writer.reset()
  subscribeEvent.write(writer, event)
  return frame(writer.view())
}

/** @param events from `eventFrame` */
export function batchFrame(index: Index, events: readonly Uint8Array[]): Uint8Array {
  writer.reset()
  for (let i = events.length - 1; i >= 0; i--) {
    const start = writer.length
    writer.bytes(events[i]!.subarray(PREFIX_BYTES))
    writer.delimit(EVENTS, start)
  }
  writer.delimit(EVENT_BATCH, 0)
  writer.varintField(INDEX, index)
  return frame(writer.view())
}

/**
 * Confirms a subscriber's view. Our client agents wait for a first event, and take `EndOfSnapshot` for one that changes
 * nothing; Consul's reject that outside a snapshot, but accept an empty batch. For them the two fields are a `oneof`,
 * of which the later counts.
 */
export const resumedFrame = (index: Index, uptimeMs: Millis): Uint8Array =>
  eventFrame({ Index: index, EndOfSnapshot: true, EventBatch: { Events: [] }, UptimeMs: Math.floor(uptimeMs) })
