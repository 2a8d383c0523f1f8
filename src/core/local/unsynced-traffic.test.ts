/** When the agents of a crowd report. They lose their servers at once, and see each other's reports after 1 s. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '../../base/random.ts'
import { UNSYNCED_TAG } from '../../model/cluster/unsynced-report.ts'
import { service } from './local.testing.ts'
import type { LocalEffect, LocalSettings } from './messages.ts'
import { LocalState } from './state.ts'
import { UnsyncedReporter } from './unsynced-reporter.ts'
import { UnsyncedTraffic } from './unsynced-traffic.ts'

const STEP_MS = 250
/** What remains of the promised 10 s, once the servers have been silent for 3 s and before the leader writes. */
const REPORT_MS = 6000

function setInstance(state: LocalState, ID: string, { deleted = false, Tags = ['primary'] } = {}): void {
  state.listed.setService(service(ID, { ID, Tags: ['primary'] }))
  state.setService(ID, { service: service(ID, { ID, Tags }), token: '', deleted })
}

const fails = (id: string) => (state: LocalState) => setInstance(state, id, { deleted: true })
const recovers = (state: LocalState) => setInstance(state, 'web')
const losesRole = (state: LocalState) => setInstance(state, 'db', { Tags: [] })
const range = (from: number, to: number) => Array.from({ length: to - from }, (_, i) => from + i)

class Crowd {
  readonly sent: { at: number; agent: number; text: string }[] = []
  readonly states: LocalState[]
  readonly #traffic: UnsyncedTraffic
  readonly #reporters: UnsyncedReporter[]
  #seen = 0
  #now = 0

  /** @param shared the state of all agents, if none needs its own */
  constructor(size: number, { members = size, shared = undefined as LocalState | undefined } = {}) {
    this.#traffic = new UnsyncedTraffic(() => members)
    const unsyncedTag = { initial: undefined, room: () => 270, traffic: this.#traffic }
    const random = seededRandom(1)
    this.states = range(0, size).map(() => shared ?? new LocalState())
    this.#reporters = this.states.map((state, agent) => {
      const emit = (effect: LocalEffect) => {
        if (effect.kind === 'announce') this.sent.push({ at: this.#now, agent, text: effect.text! })
      }
      const deps = { state, answers: { outageAt: () => 0 }, emit, log() {}, persist() {}, forget() {}, renew() {} }
      return new UnsyncedReporter({ ...deps, settings: { unsyncedTag } as unknown as LocalSettings }, random)
    })
  }

  run(ms: number): this {
    for (const end = this.#now + ms; this.#now < end; this.#now += STEP_MS) {
      while ((this.sent[this.#seen]?.at ?? end) <= this.#now - 1000) {
        const { agent, text } = this.sent[this.#seen++]!
        this.#traffic.observe(this.#now, { name: `${agent}`, status: 'alive', tags: { [UNSYNCED_TAG]: text } }, true)
      }
      for (const reporter of this.#reporters) reporter.tick(this.#now)
    }
    return this
  }

  /** Changes the state of these agents, and runs until all have reported. */
  reports(agents: number[], change: (state: LocalState) => void, withinMs: number): void {
    const [since, from] = [this.#now, this.sent.length]
    for (const agent of agents) change(this.states[agent]!)
    for (let waiting = agents; waiting.length > 0; this.run(STEP_MS)) {
      assert.ok(this.#now - since <= withinMs, `${waiting.length} of ${agents.length} agents have not reported`)
      const done = new Set(this.sent.slice(from).map(({ agent }) => agent))
      waiting = waiting.filter((agent) => !done.has(agent))
    }
  }
}

for (const size of [30, 71, 250]) {
  test(`each change is reported in time, right after ${size} agents have reported`, () => {
    const crowd = new Crowd(size)
    crowd.reports(range(0, size), fails('web'), REPORT_MS)
    crowd.reports(range(0, 5), losesRole, REPORT_MS)
    crowd.reports(range(5, 10), recovers, REPORT_MS)
    crowd.reports(range(10, 15), fails('api'), REPORT_MS)
  })
}

test('among 1,000 agents, a lost role and a recovery go first, and reports that have spread delay nothing', () => {
  const crowd = new Crowd(1000)
  for (const state of crowd.states) fails('web')(state)
  crowd.run(10_000)
  const reporting = crowd.sent.map(({ agent }) => agent)
  assert.ok(reporting.length < 1000, 'the others are held back')
  crowd.reports(range(0, 20), losesRole, REPORT_MS)
  crowd.reports(reporting.filter((agent) => agent >= 20).slice(0, 20), recovers, REPORT_MS)
  crowd.run(600_000).reports(range(100, 120), fails('api'), REPORT_MS)
})

test('an agent that has stayed silent for the others reports its first failure at once', () => {
  const crowd = new Crowd(40).run(60_000)
  const silent = range(0, 40).filter((agent) => !crowd.sent.some((each) => each.agent === agent))
  assert.ok(silent.length > 10)
  for (const agent of silent) crowd.reports([agent], losesRole, 3000)
})

test('50 flapping agents share the rate of gossip, and do not delay another', () => {
  const crowd = new Crowd(51, { members: 1000 })
  for (let second = 0; second < 300; second++) {
    for (const state of crowd.states.slice(1)) (second % 10 < 5 ? fails('web') : recovers)(state)
    crowd.run(1000)
  }
  assert.ok(crowd.sent.length < 2.5 * 300, `${crowd.sent.length} broadcasts`)
  crowd.reports([0], fails('web'), REPORT_MS)
})

for (const [what, change, least, most] of [
  ['nothing to report', () => {}, 16, 64],
  ['a failure', fails('web'), 64, 1200],
  ['a lost role', losesRole, 64, 1200],
] as const) {
  test(`10,000 agents with ${what} do not flood gossip`, () => {
    const shared = new LocalState()
    change(shared)
    const { length } = new Crowd(10_000, { shared }).run(60_000).sent
    assert.ok(length >= least && length < most, `${length} broadcasts`)
  })
}

test('the agents that were held back do not all report when the first reports have spread', () => {
  const shared = new LocalState()
  fails('web')(shared)
  const { length } = new Crowd(2000, { members: 10_000, shared }).run(600_000).sent
  assert.ok(length > 1000 && length < 1700, `${length} broadcasts`)
})
