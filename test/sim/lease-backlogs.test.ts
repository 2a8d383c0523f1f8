/** A backlog of late renewals saves the leases that are queued in it, and no others (support/agentless-model.ts). */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { shuffle } from '../../src/base/random.ts'
import { allowAll, denyAll } from '../../src/core/acl/authorizer.ts'
import { Backlogs, type Renewer } from '../../src/core/agentless/backlogs.ts'
import { AgentlessModel, type Instance, STEP_MS } from '../support/agentless-model.ts'

/** The latency of a renewal and of a write in the model, and the interval at which a delayed expiry is reviewed. */
const SLACK_MS = 600
/** The test sends their renewals. */
const SCRIPTED = { isUp: false, mayFail: true, deregisterAfterMs: 0 }

const tokenOf = (AccessorID: string, authorizer = allowAll): Renewer => ({ authorizer, token: { AccessorID } })

interface Load {
  count: number
  ttlMs: number
  /** How long it takes to renew each lease once. */
  roundMs: number
  /** Whether a round is sent at once, instead of evenly. */
  isBurst?: boolean
  isShuffled?: boolean
  renewerOf?(at: number): Renewer
}

/** A client that renews its leases in rounds. */
class Client {
  readonly leases: Instance[]
  readonly #model: AgentlessModel
  readonly #load: Load
  #queue: Instance[] = []
  /** How many renewals it may send. */
  #credit = 0

  constructor(model: AgentlessModel, load: Load) {
    this.#model = model
    this.#load = load
    this.leases = Array.from({ length: load.count }, (_, at) => {
      const renewer = load.renewerOf?.(at)
      return model.add(`lease-${at}`, 'lease', { ...SCRIPTED, periodMs: load.ttlMs, ...(renewer && { renewer }) })
    })
  }

  run(ms: number): void {
    this.#model.run(ms, () => this.#step())
  }

  #step(): void {
    const { count, roundMs, isBurst, isShuffled } = this.#load
    this.#credit += (count * STEP_MS) / roundMs
    if (isBurst && this.#credit < count) return
    for (; this.#credit >= 1; this.#credit--) {
      if (this.#queue.length === 0)
        this.#queue = isShuffled ? shuffle([...this.leases], this.#model.random) : [...this.leases]
      this.#model.renew(this.#queue.shift()!)
    }
  }
}

/** @returns how long after its TTL of 3 s a lease expires beside that load */
function delayBeside(load: Load, renewer: Renewer | undefined, { isRenewed = true } = {}): number {
  const model = new AgentlessModel(1)
  const client = new Client(model, load)
  client.run(2 * load.roundMs - 1_000)
  const dead = model.add('dead', 'lease', { ...SCRIPTED, periodMs: 3_000, ...(renewer && { renewer }) })
  client.run(100)
  if (isRenewed) model.renew(dead)
  const endsAt = model.now + 3_000
  while (model.check(dead)!.Status !== 'critical') client.run(STEP_MS)
  return model.now - endsAt
}

const LATE_LOADS: Load[] = [
  { count: 200, ttlMs: 2_000, roundMs: 2_200, isBurst: true },
  { count: 200, ttlMs: 2_000, roundMs: 2_200 },
  { count: 500, ttlMs: 1_000, roundMs: 6_000 },
  { count: 200, ttlMs: 30_000, roundMs: 31_000, isBurst: true },
]

for (const load of LATE_LOADS) {
  const { count, ttlMs, roundMs, isBurst } = load
  const title = `${count} leases of ${ttlMs} ms that are renewed every ${roundMs} ms${isBurst ? ', all at once,' : ''}`

  test(`${title} delay no lease of another token`, () => {
    const renewed = delayBeside({ ...load, renewerOf: () => tokenOf('late') }, tokenOf('other'))
    const narrow = { ...load, renewerOf: () => tokenOf('late', denyAll) }
    const unrenewed = delayBeside(narrow, tokenOf('other'), { isRenewed: false })
    assert.ok(Math.max(renewed, unrenewed) <= 100, `${renewed} and ${unrenewed} ms`)
  })

  test(`${title} delay a lease without ACLs only by their lateness and a TTL`, () => {
    const delayMs = delayBeside(load, undefined)
    assert.ok(delayMs <= 1.25 * (roundMs - ttlMs) + Math.min(ttlMs, 3_000) + SLACK_MS, `${delayMs} ms`)
  })
}

test('a backlog delays no expiry by over a minute', () => {
  const backlogs = new Backlogs()
  const overdue = { dueAt: 0, ttlMs: 3_000 }
  for (let now = 0; now < 60_000; now += 10) backlogs.onLateRenewal(now, overdue, tokenOf('late'))
  const isHeld = (now: number) => backlogs.mayHold(now, overdue, 'late', () => true)
  assert.deepEqual([isHeld(59_999), isHeld(60_000)], [true, false])
})

const OVERLOADS: Record<string, Partial<Load>> = {
  'without ACLs': {},
  'with one token': { renewerOf: () => tokenOf('one') },
  'with four tokens': { renewerOf: (at) => tokenOf(String(at % 4)) },
  'with a token for every 20 leases': { renewerOf: (at) => tokenOf(String(at % 40)) },
  'with a token for each lease': { renewerOf: (at) => tokenOf(String(at)) },
  'in random order': { isShuffled: true },
}

for (const [title, more] of Object.entries(OVERLOADS))
  test(`a client that stays behind loses no further lease, ${title}`, () => {
    const model = new AgentlessModel(1)
    const client = new Client(model, { count: 800, ttlMs: 3_000, roundMs: 5_000, ...more })
    // The first expiries precede the late renewals that show the backlog.
    client.run(15_000)
    const index = model.store.applied
    client.run(20_000)
    assert.equal(model.store.applied, index)
  })

test('a lease that no token has renewed yet waits for the backlog of a token that may write it', () => {
  const load = { count: 500, ttlMs: 1_000, roundMs: 6_000, renewerOf: () => tokenOf('late') }
  assert.ok(delayBeside(load, undefined, { isRenewed: false }) >= load.roundMs - load.ttlMs)
})
