/**
 * Runs an agent's local core against the servers in virtual time. Requests overlap, and RPCs are executed and answered
 * in any order. After every step it checks the agent's answers and the health that the catalog shows.
 */
import assert from 'node:assert/strict'
import { seededRandom } from '../../../src/base/random.ts'
import { describeEffect, PLAIN, type RequestInput } from '../../../src/core/local/local.testing.ts'
import { Local, type LocalCall, type LocalEffect, type LocalInput } from '../../../src/core/local/local.ts'
import type { HealthCheck } from '../../../src/model/catalog/health.ts'
import { INVALID_ADDRESS, PERMANENT_TOKEN, Requests } from './requests.ts'
import { AGENT_TOKEN, OVERSIZED, Servers } from './servers.ts'
import { differences, STATUSES, type View, viewOf } from './view.ts'

export interface Faults {
  refusals?: boolean
  outages?: boolean
  deletedTokens?: boolean
  /** They lack `Catalog.UpdateCheck`. */
  olderServers?: boolean
}

interface Open {
  request: RequestInput
  /** The index in the history of the view before it. */
  since: number
  isAlone: boolean
  /** What the catalog has held since. */
  listed: View[]
}

const CRITICAL = STATUSES.indexOf('critical')
const FULL_SYNC_MS = 2 * PLAIN.syncInterval
const WAIT_MS_MAX = 5_000
const isInvalid = (text: string) => text.includes(OVERSIZED) || text.includes(INVALID_ADDRESS)

export class World {
  readonly trace: string[] = []
  readonly #faults: Faults
  readonly #requests: Requests
  readonly #servers = new Servers()
  readonly #local: Local
  readonly #open = new Map<number, Open>()
  readonly #files = new Map<string, unknown>()
  /** The RPCs and responses in transit. */
  readonly #network: (() => void)[] = []
  readonly #disk: number[] = []
  /** What the agent has held since it was last at rest. */
  #history: View[] = []
  /** The agent's present checks that the catalog has had, with their service IDs. */
  #everListed = new Map<string, string>()
  #listed = this.#servers.view()
  #hadOutage = false
  #isCalm = true
  #defaultToken = 'any-default'
  #now = 0
  #ticket = 0

  constructor(seed: number, faults: Faults) {
    const random = seededRandom(seed)
    this.#faults = faults
    this.#requests = new Requests(random, faults.refusals ?? false)
    const tokens = { agent: () => AGENT_TOKEN, user: () => this.#defaultToken, configured: () => '' }
    this.#local = new Local({ ...PLAIN, tokens, random, serversUpdateChecks: () => !faults.olderServers })
    this.#step({ kind: 'start' })
  }

  run(): void {
    const dice = this.#requests
    for (let round = 0; round < 8; round++) {
      this.#isCalm = false
      for (let steps = dice.pick([1, 6, 20]); steps > 0; steps--) this.#act()
      this.#rest()
    }
    this.#servers.deletedTokens.clear()
    this.#fullSync()
    this.#rest()
    // An alias check renews its output within a minute.
    this.#fullSync()
    const { index } = this.#servers
    this.#fullSync()
    assert.equal(this.#servers.index, index, 'a full sync at rest writes nothing')
  }

  #act(): void {
    const dice = this.#requests
    if (dice.chance(0.5) && this.#network.length + this.#disk.length > 0) this.#progress()
    else if (dice.chance(0.85)) this.#request(dice.next(this.#local, this.#now))
    else if (this.#faults.deletedTokens && dice.chance(0.6)) {
      const token = dice.pick([this.#defaultToken, ...this.#local.checks().map((one) => one.token)])
      if (token === PERMANENT_TOKEN) return
      this.trace.push(`delete token ${token}`)
      this.#servers.deletedTokens.add(token)
      dice.generation += 1
    } else if (this.#faults.outages && dice.chance(0.5)) this.#hang()
    else {
      this.#defaultToken = `any-default-${this.#ticket}`
      this.#step({ kind: 'tokens-changed' })
    }
  }

  #request(request: RequestInput): void {
    const ticket = ++this.#ticket
    this.trace.push(`request ${ticket} ${request.kind}`)
    for (const other of this.#open.values()) other.isAlone = false
    this.#open.set(ticket, {
      request,
      since: this.#history.length - 1,
      isAlone: this.#open.size === 0,
      listed: [this.#listed],
    })
    this.#step({ ...request, ticket } as LocalInput)
  }

  #progress(): void {
    const dice = this.#requests
    if (this.#disk.length > 0 && (this.#network.length === 0 || dice.chance(0.4))) this.#store()
    else this.#network.splice(this.#network.indexOf(dice.pick(this.#network)), 1)[0]!()
  }

  #store(): void {
    this.#step({ kind: 'written', ticket: this.#disk.shift()!, ok: true })
  }

  #hang(): void {
    this.#hadOutage = true
    while (this.#disk.length > 0) this.#store()
    const end = this.#now + WAIT_MS_MAX
    for (let at = this.#local.wakeAt(); at !== null && at <= end; at = this.#local.wakeAt()) {
      this.#now = Math.max(this.#now, at)
      this.#step({ kind: 'tick' })
    }
    assert.equal(this.#open.size, 0, 'requests are answered while the servers hang')
  }

  #drain(): void {
    for (let steps = 0; this.#network.length + this.#disk.length > 0; steps++) {
      assert.ok(steps < 2_000, 'syncing comes to an end')
      this.#progress()
    }
  }

  #fullSync(): void {
    this.#now += FULL_SYNC_MS
    this.#step({ kind: 'tick' })
    this.#drain()
  }

  /** Without an outage, the catalog must be current before any full sync. */
  #rest(): void {
    this.#isCalm = true
    this.#drain()
    assert.equal(this.#open.size, 0, 'all requests are answered')
    if (this.#hadOutage) this.#fullSync()
    this.#hadOutage = false
    this.trace.push('at rest')
    this.#history = this.#history.slice(-1)
    this.#checkHealth()
    assert.ok(!isInvalid(JSON.stringify([...this.#files.values()])), 'no refused row is persisted')
    if (this.#servers.deletedTokens.size === 0)
      return assert.deepEqual(differences(this.#listed, this.#history[0]!), [], 'the catalog equals the agent')
    if (!this.#faults.olderServers) this.#checkHealthFollows()
    this.#checkNothingIsHeldBack()
  }

  /** Whatever has become of its tokens, an instance that the catalog has with all its checks has their statuses. */
  #checkHealthFollows(): void {
    const { rows, owners } = this.#listed
    const services = this.#local.services().map(({ service }) => service)
    const checks = this.#local.checks().map(({ check }) => check)
    for (const service of [undefined, ...services]) {
      const id = service?.ID ?? ''
      const row = JSON.parse(rows.get(`service ${id}`) ?? '{}')
      if (service !== undefined && (row.Service !== service.Service || row.Port !== service.Port)) continue
      const own = checks.filter(({ ServiceID }) => ServiceID === id)
      if (own.some(({ CheckID }) => owners.get(CheckID) !== id)) continue
      for (const { CheckID, Status } of own)
        assert.equal(JSON.parse(rows.get(`check ${CheckID}`)!).Status, Status, `the status of ${CheckID} is current`)
    }
  }

  /** Even with deleted tokens, no instance has to wait for a full sync to be listed with its health. */
  #checkNothingIsHeldBack(): void {
    const { health } = this.#listed
    this.#step({ kind: 'tokens-changed' })
    this.#drain()
    assert.deepEqual(this.#listed.health, health, 'a full sync at rest changes the health of no instance')
  }

  #step(input: LocalInput | { kind: 'tick' }): void {
    const local = this.#local
    local.step(this.#now, input)
    local.check()
    const services = local.services().map(({ service }) => service)
    const checks = local.checks().map(({ check }) => check)
    const view = viewOf(local.meta(), services, checks)
    const known = [this.#everListed, this.#listed.owners]
    this.#everListed = new Map([...view.owners].filter(([id, owner]) => known.some((each) => each.get(id) === owner)))
    // A check that is about to be refused counts for nothing.
    const counting = local.checks().filter((one) => !isInvalid(one.check.Notes) && !this.#isExcused(one))
    const valid = counting.map(({ check }) => check)
    if (valid.length < checks.length) view.health = viewOf({}, services, valid).health
    if (differences(view, this.#history.at(-1) ?? view).length > 0) {
      const statuses = checks.map(
        (check) => `${check.CheckID}@${check.ServiceID}=${check.Status}${check.Notes.slice(0, 4)}`,
      )
      this.trace.push(`agent has ${services.map((one) => `${one.ID}=${one.Service}${one.Address}`)}; ${statuses}`)
    }
    this.#history.push(view)
    for (const effect of local.take()) this.#perform(effect)
  }

  /** A check whose token is deleted takes its instance out only if it has failed, and has been in the catalog. */
  #isExcused({ check, token }: { check: HealthCheck; token: string }): boolean {
    if (!this.#servers.deletedTokens.has(token || this.#defaultToken)) return false
    // An alias repeats the output of the check that it follows.
    const lacksResult = check.Type !== 'maintenance' && /^$|failing: $/.test(check.Output)
    const isFromFile = !this.#files.has(`checks ${check.CheckID}`)
    return lacksResult || (isFromFile && this.#everListed.get(check.CheckID) !== check.ServiceID)
  }

  #perform(effect: LocalEffect): void {
    if (effect.kind === 'call') this.#network.push(() => this.#execute(effect))
    else if (effect.kind === 'store') {
      for (const { folder, id, value } of effect.changes) {
        if (value === undefined) this.#files.delete(`${folder} ${id}`)
        else this.#files.set(`${folder} ${id}`, value)
      }
    } else if (effect.kind === 'done') this.#disk.push(effect.ticket)
    else if (effect.kind === 'refused' || effect.kind === 'answer') {
      this.trace.push(describeEffect(effect))
      const open = this.#open.get(effect.ticket)!
      this.#open.delete(effect.ticket)
      if (effect.kind === 'answer' && effect.refusal === undefined) this.#checkSuccess(open)
      else if (effect.kind === 'answer') this.#checkRefusal(open)
    }
  }

  #execute(call: LocalCall): void {
    const dice = this.#requests
    const fails = this.#faults.outages && !this.#isCalm && dice.chance(0.2)
    const code = dice.pick(['no-leader', 'rate-limited', 'leadership-lost', 'unavailable'] as const)
    if (fails && code === 'leadership-lost') this.#servers.execute(call)
    const result: LocalInput = fails
      ? { kind: 'failed', id: call.id, code, message: code }
      : this.#servers.execute(call)
    if (fails) this.#hadOutage = true
    this.trace.push(`${describeEffect(call)} by ${call.args.Token}: ${result.kind === 'failed' ? result.code : 'ok'}`)
    this.#listed = this.#servers.view()
    for (const open of this.#open.values()) open.listed.push(this.#listed)
    this.#checkHealth()
    this.#network.push(() => this.#step(result))
  }

  /** An instance whose token is gone stays listed with a warning. */
  #checkHealth(): void {
    for (const [id, shown] of this.#listed.health) {
      const best = this.#history.reduce((least, { health }) => Math.min(least, health.get(id) ?? CRITICAL), CRITICAL)
      if (this.#faults.deletedTokens && best < CRITICAL) continue
      assert.ok(shown >= best, `${id} is listed as ${STATUSES[shown]}, but was ${STATUSES[best]} at best`)
    }
  }

  /** The catalog has each row that the request changed or named, as of that request or a later one. */
  #checkSuccess({ request, since, listed }: Open): void {
    if (this.#hadOutage || this.#servers.deletedTokens.size > 0) return
    const later = this.#history.slice(since + 1)
    const keys = differences(this.#history[since]!, later[0]!)
    if (request.kind === 'update-check') keys.push(`check ${request.id}`)
    for (const key of keys) {
      const isCurrent = later.some((view) => listed.some(({ rows }) => view.rows.get(key) === rows.get(key)))
      assert.ok(isCurrent, `the catalog has ${key} when ${request.kind} is answered`)
    }
  }

  #checkRefusal({ request, since, isAlone }: Open): void {
    assert.ok(isInvalid(JSON.stringify(request)), 'only a request at fault is refused')
    if (!isAlone) return
    for (const view of [this.#history.at(-1)!, this.#listed])
      assert.deepEqual(differences(this.#history[since]!, view), [], 'a refused request leaves no trace')
  }
}
