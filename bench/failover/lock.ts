/** A lock with the requests and the default settings of the lock in Consul's Go client. */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Agent, call } from './cluster.ts'

const KEY = 'kv/lock'
const TTL_MS = 15_000
/** The pause during a lock delay. */
const ACQUIRE_RETRY_MS = 5000
const ERROR_RETRY_MS = 1000
/** The Go client has no timeout. This one outlasts any scenario. */
const PATIENT = { timeoutMs: 600_000 }

export class Lock {
  /** When the application began, and ceased, to believe that it holds the lock. */
  acquiredAt: number | undefined
  lostAt: number | undefined
  readonly #agent: Agent

  constructor(agent: Agent) {
    this.#agent = agent
  }

  /** Acquires the lock, trying again after errors as an application would, and holds it until the first error. */
  async run(): Promise<void> {
    let session: string | undefined
    while (session === undefined) session = await this.#acquire().catch(() => sleep(ERROR_RETRY_MS, undefined))
    this.acquiredAt = performance.now()
    await this.#monitor(session).catch(() => {})
    this.lostAt = performance.now()
  }

  async #acquire(): Promise<string> {
    const body = { TTL: `${TTL_MS}ms` }
    const session = (await call<{ ID: string }>(this.#agent, 'PUT', 'session/create', { body })).value!.ID
    void this.#renew(session)
    for (let index = 0; ;) {
      const entry = await this.#read(`index=${index}&wait=15s`)
      index = entry.holder ? entry.index : 0
      if (entry.holder) continue
      if ((await call(this.#agent, 'PUT', `${KEY}?acquire=${session}`, PATIENT)).value) return session
      if (!(await this.#read('')).holder) await sleep(ACQUIRE_RETRY_MS)
    }
  }

  /** A failed renewal does not end the lock: only `#monitor` does. */
  async #renew(session: string): Promise<void> {
    for (let renewedAt = performance.now(), pauseMs = TTL_MS / 2; performance.now() - renewedAt <= TTL_MS;) {
      await sleep(pauseMs)
      try {
        await call(this.#agent, 'PUT', `session/renew/${session}`, PATIENT)
        renewedAt = performance.now()
        pauseMs = TTL_MS / 2
      } catch {
        pauseMs = ERROR_RETRY_MS
      }
    }
  }

  async #monitor(session: string): Promise<void> {
    let entry = await this.#read('consistent')
    while (entry.holder === session) entry = await this.#read(`consistent&index=${entry.index}`)
  }

  async #read(query: string): Promise<{ holder?: string; index: number }> {
    const { value, index } = await call<{ Session?: string }[]>(this.#agent, 'GET', `${KEY}?${query}`, PATIENT)
    return { holder: value?.[0]?.Session, index }
  }
}
