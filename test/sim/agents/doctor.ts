/** Runs `consul doctor` against an agent's HTTP API as from another machine, on any clock. */
import { type Consul, makeConsul } from '../../../src/api/consul.ts'
import type { ApiResponse } from '../../../src/api/transport/client.ts'
import type { Clock } from '../../../src/tools/doctor/clock.ts'
import { conclude } from '../../../src/tools/doctor/conclude.ts'
import { contactAgent, gatherFacts } from '../../../src/tools/doctor/gather.ts'
import { type Report, reportOf } from '../../../src/tools/doctor/report.ts'
import { Reads } from '../../../src/tools/doctor/status/read.ts'

export type Send = (method: string, path: string, body: string) => Promise<Pick<ApiResponse, 'status' | 'body'>>

export async function runDoctor(send: Send, time: Omit<Clock, 'timeout'>): Promise<Report> {
  const clock: Clock = {
    now: () => time.now(),
    sleep: (ms) => time.sleep(ms),
    timeout(ms) {
      const controller = new AbortController()
      void time.sleep(ms).then(() => controller.abort(new DOMException('timed out', 'TimeoutError')))
      return controller.signal
    },
  }
  const [consul, reads, startedAt] = [clientOf(send), new Reads(), clock.now()]
  const contact = await contactAgent(consul, clock)
  const gathered = contact.connectionError ? {} : await gatherFacts(consul, contact, reads, clock)
  const machine = {
    nowMs: gathered.agents?.[0]?.report?.Time ?? Date.now(),
    address: '',
    ownAddresses: [],
    hasUnit: false,
  }
  const facts = { ...machine, agents: [], serverReports: [], ...contact, ...gathered, failedReads: reads.failures }
  return reportOf(await conclude(consul, facts, clock, startedAt), reads.unchecked, [])
}

export function clientOf(send: Send): Consul {
  return makeConsul({
    timeoutMs: 0,
    transport: ({ method, url, body = '', signal }) =>
      new Promise((resolve, reject) => {
        const { pathname, search } = new URL(url)
        signal?.throwIfAborted()
        signal?.addEventListener('abort', () => reject(signal.reason))
        send(method, pathname + search, String(body)).then(
          (reply) =>
            reply.status === 0 ? reject(new Error('no response')) : resolve({ ...reply, header: () => null }),
          reject,
        )
      }),
  })
}

/** The client's timeouts run on the real clock. */
export function withoutTimeouts<T extends object>(client: T): T {
  const stripped = (arg: unknown) => (arg instanceof Object && 'timeoutMs' in arg ? { ...arg, timeoutMs: 0 } : arg)
  return new Proxy(client, {
    get: (target, key) => withoutTimeouts(Reflect.get(target, key) as object),
    apply: (target, _, args) => Reflect.apply(target as () => unknown, undefined, args.map(stripped)),
  })
}
