/**
 * Admission control of the requests that the agent answers itself, and that therefore pass no queue of RPCs
 * (docs/internals/overload.md). Some cost tens of milliseconds before their token is looked at, as one with a filter
 * can.
 */
import type { ReportLimit } from '../../../base/limits/limits.ts'
import { startActivity } from '../../../base/metrics/activity.ts'
import { mayRegister } from '../../../core/acl/required-permissions.ts'
import { Admission } from '../../../host/admission.ts'
import { refusal } from '../../../host/overloaded.ts'
import type { RpcBackend } from '../../backend.ts'
import type { HttpMethod, Route } from './endpoint.ts'
import { contextOf, lastingContextOf, type RpcExchange } from './exchange.ts'
import { token } from './options.ts'
import { READ_METHODS } from './router.ts'

const QUEUE = 'local_requests'

export class LocalRequests {
  readonly #turns: Admission
  readonly #report: ReportLimit

  constructor(backend: Pick<RpcBackend, 'now' | 'scheduler' | 'registry'>, report: ReportLimit) {
    const host = { now: () => backend.now(), scheduler: backend.scheduler }
    this.#turns = new Admission(host, { slots: Number.POSITIVE_INFINITY })
    this.#report = report
    backend.registry.gauge('admission.waiting', () => this.#turns.waiting, { queue: QUEUE }, 'thread')
  }

  mustWait({ backend, method }: RpcExchange, { endpoint }: Route): boolean {
    const operation = endpoint.methods[method as HttpMethod]
    if (operation !== undefined && 'rpc' in operation.permission) return false
    return this.#turns.waiting > 0 || backend.scheduler.isBehind()
  }

  /** Rejects if the request is refused, or its client leaves. A process that is exiting may still deregister. */
  async wait(exchange: RpcExchange): Promise<void> {
    const { activity, method } = exchange
    const { signal } = READ_METHODS.has(method)
      ? contextOf(exchange)
      : lastingContextOf(exchange, token(exchange), mayRegister)
    const refuse = () => refusal(this.#report, QUEUE, activity)
    const leave = await this.#turns.wait({ ...activity?.identity, source: activity?.source, signal, refuse })
    leave()
    startActivity(activity)
  }
}
