/** The modest tenant: it holds a lock, sends a few requests of each kind, and notes whatever goes wrong. */
import assert from 'node:assert/strict'
import { type Random, uuid } from '../../../src/base/random.ts'
import type { Millis } from '../../../src/base/text/units.ts'
import type { Datacenter } from '../agents/datacenter.ts'
import type { Response, SlowMachine } from './slow-machine.ts'

export const MODEST_RULES = `
  key_prefix "modest/" { policy = "write" }
  session_prefix "" { policy = "write" }
  service_prefix "" { policy = "write" }
  node_prefix "" { policy = "write" }`

/** The shortest TTL is 10 s, and a client renews after half of it. */
export const TIMEOUT_MS: Millis = 5000
const LOCK = '/v1/kv/modest/lock'
const LISTED_KEYS = 1024
const sets = (prefix: string, count: number, Value: string) =>
  Array.from({ length: count }, (_, n) => ({ KV: { Verb: 'set', Key: `modest/${prefix}${n}`, Value } }))
const staleUrl = (n: number) => `/v1/health/service/web?${n % 2 === 0 ? 'stale' : 'max_stale=2s'}`

export class Modest {
  readonly failures: string[] = []
  /** The longest time of each kind of request. */
  readonly slowest: Record<string, Millis> = {}
  served = 0
  readonly #dc: Datacenter
  readonly #agent: SlowMachine
  readonly #token: string
  /** When each version of the service was acknowledged. */
  readonly #writtenAt: number[] = []
  /** Valid tokens that no agent has seen. */
  readonly #newcomers: string[] = []
  #session = ''

  /** @param token "" if the agent's default token is the tenant's */
  constructor(dc: Datacenter, agent: SlowMachine, token: string) {
    this.#dc = dc
    this.#agent = agent
    this.#token = token
  }

  async prepare(random: Random, newcomers: number): Promise<void> {
    while (this.#newcomers.length < newcomers) {
      this.#newcomers.push(uuid(random))
      await this.#dc.json('PUT /v1/acl/token', { SecretID: this.#newcomers.at(-1), Policies: [{ Name: 'modest' }] })
    }
    for (let n = 0; n < LISTED_KEYS / 128; n++) await this.#setUp('/v1/txn', sets(`list/${n}/`, 128, ''))
    await this.#writeVersion()
    await this.#setUp('/v1/agent/check/register', { Name: 'modest', TTL: '1m', Status: 'passing' })
  }

  async takeLock(): Promise<void> {
    const session = await this.#setUp('/v1/session/create', { Node: 'tasks', NodeChecks: [], TTL: '2s' })
    assert.deepEqual(this.failures, [])
    this.#session = JSON.parse(session!).ID
    assert.equal((await this.#setUp(`${LOCK}?acquire=${this.#session}`))?.trim(), 'true')
  }

  /** Resolves once its last requests have ended. */
  async run(isOver: () => boolean): Promise<void> {
    const every = async (periodMs: Millis, send: (n: number) => Promise<unknown>, hasEnded = isOver) => {
      const sent: Promise<unknown>[] = []
      for (; !hasEnded(); await this.#dc.sleep(periodMs)) sent.push(send(sent.length))
      await Promise.all(sent)
    }
    const inSequence = async (pauseMs: Millis, send: () => Promise<unknown>) => {
      for (; !isOver(); await this.#dc.sleep(pauseMs)) await send()
    }
    const entry = (n: number) => ({ Kind: 'service-resolver', Name: 'alias', Redirect: { Service: `web-${n}` } })
    let isReleased = false
    const renew = () => this.#send('renewal', 'PUT', `/v1/session/renew/${this.#session}`)
    const renewals = every(1000, renew, () => isReleased)
    await Promise.all([
      inSequence(500, () => this.#checkLock()),
      every(200, (n) => this.#send('write', 'PUT', `/v1/kv/modest/${n}`, {})),
      every(200, () => this.#send('read', 'GET', LOCK)),
      every(500, () => this.#send('transaction', 'PUT', '/v1/txn', sets('txn/', 8, 'eHh4'.repeat(256)))),
      every(2000, () => this.#send('list', 'GET', '/v1/kv/modest/list/?keys')),
      every(1000, (n) => this.#send('config entry', 'PUT', '/v1/config', entry(n))),
      every(1000, () => this.#send('check update', 'PUT', '/v1/agent/check/pass/modest')),
      every(1000, () => this.#sendAsNewcomer()),
      inSequence(700, () => this.#writeVersion()),
      every(300, (n) => this.#readStale(n)),
    ])
    await this.#checkLock()
    isReleased = true
    await renewals
  }

  async #setUp(url: string, body?: object): Promise<string | undefined> {
    return (await this.#send('setup', 'PUT', url, body))?.text
  }

  async #checkLock(): Promise<void> {
    const response = await this.#send('lock monitor', 'GET', `${LOCK}?consistent`)
    if (response && JSON.parse(response.text)[0].Session !== this.#session) this.#fail('the lock is lost')
  }

  async #sendAsNewcomer(): Promise<void> {
    const token = this.#newcomers.pop()
    if (token !== undefined)
      await this.#send('new token', 'PUT', '/v1/txn', sets('new/', 1, 'eHh4'.repeat(2048)), token)
  }

  async #writeVersion(): Promise<void> {
    const Service = { Service: 'web', Port: this.#writtenAt.length }
    if (
      await this.#send('registration', 'PUT', '/v1/catalog/register', { Node: 'tasks', Address: '10.0.0.2', Service })
    )
      this.#writtenAt.push(this.#dc.world.now)
  }

  async #readStale(n: number): Promise<void> {
    const [sentAt, url] = [this.#dc.world.now, staleUrl(n)]
    const response = await this.#send('stale read', 'GET', url)
    if (response !== undefined) this.#checkAge(url, sentAt, response)
  }

  /** Reads without a token share the flood's turn and may fail. Those that succeed must still report their age. */
  async checkAnonymousAges(agent: SlowMachine, isOver: () => boolean): Promise<void> {
    for (let n = 0; !isOver(); await this.#dc.sleep(150)) {
      const [sentAt, url] = [this.#dc.world.now, staleUrl(n++)]
      const response = await agent.connect()({ method: 'GET', url, token: '', hangUpMs: TIMEOUT_MS })
      if (response.status === 200) this.#checkAge(url, sentAt, response)
    }
  }

  /** A result is at least as old as the time between the acknowledgement of its successor and the request. */
  #checkAge(url: string, sentAt: number, { text, header }: Response): void {
    const version: number | undefined = JSON.parse(text)[0]?.Service.Port
    if (version === undefined) return this.#fail(`${url} has no instance`)
    const ageMs = Math.floor(sentAt - (this.#writtenAt[version + 1] ?? sentAt))
    const reportedMs = Number(header('x-consul-lastcontact'))
    if (!(reportedMs >= ageMs)) this.#fail(`${url} reports an age of ${reportedMs} ms, which is ${ageMs} ms`)
  }

  /** @returns undefined if it has failed */
  async #send(kind: string, method: string, url: string, body?: object, token = this.#token) {
    const sentAt = this.#dc.world.now
    const request = { method, url, token, body: body && JSON.stringify(body), hangUpMs: TIMEOUT_MS }
    const response: Response = await this.#agent.connect()(request)
    const tookMs = Math.round(this.#dc.world.now - sentAt)
    this.slowest[kind] = Math.max(this.slowest[kind] ?? 0, tookMs)
    if (response.status !== 200 || tookMs >= TIMEOUT_MS)
      return this.#fail(`${kind}: status ${response.status} after ${tookMs} ms ${response.text}`)
    this.served++
    return response
  }

  #fail(what: string): undefined {
    this.failures.push(`at ${Math.round(this.#dc.world.now)}, ${what}`)
  }
}
