/** Runs the pending work of a method to its end, and yields to the event loop between time slices. */
import { currentActivity, startActivity } from '../../base/activity.ts'
import type { PendingWork } from '../../core/methods/pending-work.ts'
import type { Host } from '../../host/host.ts'
import { ConsulError } from '../../model/errors.ts'
import type { CancelSignal } from '../../model/rpc.ts'

const SLICE_MS = 4

export async function finishWork<T>(
  host: Pick<Host, 'now' | 'soon'>,
  { slices, release }: PendingWork<T>,
  signal?: CancelSignal,
): Promise<T> {
  const activity = currentActivity()
  try {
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
  } finally {
    release()
  }
}
