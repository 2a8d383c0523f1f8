/** Acquires and monitors a lock or a semaphore by the rules of Consul's Go client (api/lock.go, api/semaphore.go). */
import type { Millis } from '../../../src/base/text/units.ts'
import { SEMAPHORE_FLAGS } from '../../../src/model/kv/semaphore.ts'
import type { Datacenter } from '../agents/datacenter.ts'
import { bodyOf, type Machine } from '../agents/machine.ts'

/** As many as `consul lock` makes, with the library's pause, which is the longer one. */
const MONITOR_RETRIES = 3
const MONITOR_RETRY_MS: Millis = 2000
/** The pause while a lock delay lasts. The Go client's is 5 s, and any phase of it may meet the end of the delay. */
const LOCK_RETRY_MS: Millis = 250
const PATH = 'lock'
const HOLDER_LIST = `${PATH}/.lock`

export interface LockStyle {
  /** Instead of a lock, a semaphore with one slot. */
  isSemaphore?: boolean
  /** That of the lock, if it may not be the agent's. */
  datacenter?: string
}

interface Entry {
  Key: string
  Value: string
  Session?: string
  ModifyIndex: number
}

export class LockClient {
  readonly at: Machine
  readonly #dc: Datacenter
  readonly #session: string
  readonly #style: LockStyle

  constructor(dc: Datacenter, at: Machine, session: string, style: LockStyle) {
    this.at = at
    this.#dc = dc
    this.#session = session
    this.#style = style
  }

  /** Unlike the Go client, it starts over after an error. */
  async acquire(): Promise<void> {
    const session = this.#session
    const flags = `flags=${SEMAPHORE_FLAGS}`
    if (this.#style.isSemaphore) await this.#send('PUT', `${PATH}/${session}?${flags}&acquire=${session}`)
    for (let waitIndex = '0'; ;) {
      const { status, owner, index, listIndex } = await this.#read(`index=${waitIndex}&wait=15s`)
      if (owner === session) return
      waitIndex = owner === undefined ? '0' : index
      if (owner !== undefined) continue
      const list = JSON.stringify({ Limit: 1, Holders: { [session]: true } })
      const write = () =>
        this.#style.isSemaphore
          ? this.#send('PUT', `${HOLDER_LIST}?${flags}&cas=${listIndex}`, list)
          : this.#send('PUT', `${PATH}?acquire=${session}`)
      if ((status === 200 || status === 404) && (await write()).body === 'true') return
      await this.#dc.sleep(LOCK_RETRY_MS)
    }
  }

  /** @returns why it has given up */
  async monitor(onError: () => void = () => {}): Promise<string> {
    for (let [waitIndex, retries] = ['0', MONITOR_RETRIES]; ;) {
      const { status, body, owner, index } = await this.#read(`consistent&index=${waitIndex}`)
      if (status === 200 || status === 404) {
        if (owner !== this.#session) return 'its session has ended'
        waitIndex = index
        retries = MONITOR_RETRIES
        continue
      }
      onError()
      // The status 0 is a network error.
      if (retries-- === 0 || (status !== 500 && status !== 0)) return `${status} ${body}`
      await this.#dc.sleep(MONITOR_RETRY_MS)
      waitIndex = '0'
    }
  }

  async #read(parameters: string) {
    const { isSemaphore } = this.#style
    const reply = await this.#send('GET', `${PATH}?${isSemaphore ? 'recurse&' : ''}${parameters}`)
    const entries: Entry[] = reply.status === 200 ? JSON.parse(reply.body) : []
    const list = entries.find(({ Key }) => Key === HOLDER_LIST)
    const holders = Object.keys(list === undefined ? {} : JSON.parse(atob(list.Value)).Holders)
    const alive = holders.find((holder) => entries.some(({ Session }) => Session === holder))
    return { ...reply, owner: isSemaphore ? alive : entries[0]?.Session, listIndex: list?.ModifyIndex ?? 0 }
  }

  async #send(method: string, target: string, body = '') {
    const response = await this.at.request(`/v1/kv/${target}&dc=${this.#style.datacenter ?? ''}`, { method, body })
    const index = response.header('x-consul-index') ?? '0'
    return { status: response.status, body: String(await bodyOf(response)).trim(), index }
  }
}
