/** Runs a generator to its end, and yields to the event loop between time slices. */
import { currentActivity, startActivity } from '../base/activity.ts'
import { ConsulError } from '../model/errors.ts'
import type { CancelSignal } from '../model/rpc.ts'
import type { Host } from './host.ts'

export const SLICE_MS = 4

/** The first slice runs at once. */
export async function runInSlices<T>(
  host: Pick<Host, 'now' | 'soon'>,
  slices: Generator<void, T>,
  signal?: CancelSignal,
): Promise<T> {
  const activity = currentActivity()
  for (;;) {
    startActivity(activity)
    const until = host.now() + SLICE_MS
    do {
      const step = slices.next()
      if (step.done === true) return step.value
    } while (host.now() < until)
    await new Promise<void>((done) => host.soon(done))
    if (signal?.aborted) throw new ConsulError('shutting-down')
  }
}
