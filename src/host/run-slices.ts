/** Runs a generator to its end, and yields to the event loop between time slices. */
import type { Slices } from '../base/slices.ts'
import type { CancelSignal } from '../model/rpc.ts'
import { type EventLoop, schedulerOf } from './scheduler.ts'

export function runInSlices<T>(host: EventLoop, slices: Slices<T>, signal?: CancelSignal): Promise<T> {
  return schedulerOf(host).run(slices, signal)
}
