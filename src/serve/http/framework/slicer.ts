/**
 * Runs the long work of a request, such as decoding a large body, in time slices. It ends when the client disconnects,
 * unless the request is a write that goes on (reserved-writes.ts).
 */
import type { ReportLimit } from '../../../base/limits/limits.ts'
import { type Activity, startActivity } from '../../../base/metrics/activity.ts'
import type { Slices } from '../../../base/slices.ts'
import { Admission } from '../../../host/admission.ts'
import type { HttpRequest } from '../../../host/host.ts'
import { refusal } from '../../../host/overloaded.ts'
import { Cancellation } from '../../../model/cancellation.ts'
import type { CallContext } from '../../../model/rpc.ts'
import type { Backend, RpcBackend } from '../../backend.ts'
import { HttpError } from './errors.ts'

export type { Slices }

/** Largest body that is processed at once: about two milliseconds of work; and the same while requests wait. */
const SYNC_BYTES_MAX = 64 << 10
export const BUSY_SYNC_BYTES_MAX = 4 << 10

interface Client {
  request: HttpRequest
  backend: Pick<Backend, 'scheduler'>
  activity?: Activity | undefined
  reserved?: { context: CallContext } | undefined
}

/** Processes large bodies one at a time, because a decoded body takes many times the memory of its text. */
export class Slicer {
  readonly #turns: Admission
  readonly #report: ReportLimit

  constructor(backend: Pick<RpcBackend, 'now' | 'scheduler' | 'registry'>, report: ReportLimit) {
    this.#turns = new Admission({ now: () => backend.now(), scheduler: backend.scheduler }, { slots: 1 })
    this.#report = report
    backend.registry.gauge('admission.waiting', () => this.#turns.waiting, { queue: 'large_bodies' }, 'thread')
  }

  /** Whether the request's body needs no turn. */
  isSmall({ request: { body }, backend }: Client): boolean {
    if (body.byteLength <= BUSY_SYNC_BYTES_MAX) return true
    return body.byteLength <= SYNC_BYTES_MAX && this.#turns.waiting === 0 && !backend.scheduler.isBehind()
  }

  run<T>(client: Client, slices: Slices<T>): Promise<T> {
    const { activity, backend, request } = client
    const refuse = () => refusal(this.#report, 'large_bodies', activity)
    return whileConnected(client, async (signal) => {
      const weight = Math.max(1, Math.floor(request.body.byteLength / BUSY_SYNC_BYTES_MAX))
      const leave =
        this.#turns.tryEnter() ??
        (await this.#turns.wait({ ...activity?.identity, source: activity?.source, weight, signal, refuse }))
      startActivity(activity)
      return backend.scheduler.run(slices, signal).finally(leave)
    })
  }
}

/** Runs the first slice at once, and does not wait for the work of other requests. */
export function runSlices<T>(client: Client, slices: Slices<T>): T | Promise<T> {
  const first = slices.next()
  if (first.done) return first.value
  const { scheduler } = client.backend
  return whileConnected(client, (signal) => scheduler.turn('requests').then(() => scheduler.run(slices, signal)))
}

async function whileConnected<T>({ request, reserved }: Client, run: (signal: Cancellation) => Promise<T>): Promise<T> {
  const connection = new Cancellation()
  if (reserved === undefined) request.onAbort(() => connection.abort())
  else connection.follow(reserved.context.signal)
  try {
    return await run(connection)
  } catch (error) {
    throw connection.aborted ? new HttpError(400, 'the client has closed the connection') : error
  }
}
