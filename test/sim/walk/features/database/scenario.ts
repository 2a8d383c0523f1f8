/** One run of the step `database`: its events change the situation, and the readers' answers must follow. */
import type { Instant, Millis } from '../../../../../src/base/text/units.ts'
import { BOUNDS_MS } from '../../bounds.ts'
import type { Agent } from '../../model.ts'
import { waitUntil } from '../../settling.ts'
import type { Walk } from '../../walk.ts'
import { Deployment } from './deployment.ts'
import { type Expectation, expectationOf, lostRoles, matches, type Situation } from './expectation.ts'
import { addDependent, addDependentSession, hasEntries, type Reader, readersOf, removeDependent } from './readers.ts'

const POLL_MS: Millis = 1000
/** The interval of a probe, and the delay of its first run. */
const PROBE_MS: Millis = 2000
export const EVENT_MS: Millis = BOUNDS_MS.unsynced + PROBE_MS
/** The readers take turns, and all of them are asked within this number of polls. */
const POLLS_PER_ROUND = 4

interface Lookup {
  /** "" for none. */
  tag: string
  readers: [name: string, Reader][]
  expected: Expectation
  dueAt: Instant
}

export class Scenario {
  readonly walk: Walk
  readonly agent: Agent
  readonly deployment: Deployment
  readonly situation: Situation
  /** Whether a token has been deleted, after which a sync may or may not succeed. */
  isRevoked = false
  /** Whether that was the service's, and the agent's own token may keep the health current. */
  syncsHealth = false
  /** Whether the agent has failed a request, whose effect is then unknown. */
  isUnknown = false
  /** Whether the agent may have exchanged its tags for the catalog's. */
  hasUnknownTags = false
  /** Whether the node has been out of service. */
  hasNodeFailed = false
  readonly #observer: Agent
  readonly #lookups: Lookup[] = []
  /** The readers of what depends on the database through an alias check. */
  readonly #dependents = new Map<string, Reader>()
  #polls = 0
  #isOver = false

  constructor(walk: Walk, agent: Agent, observer: Agent, words: readonly string[]) {
    this.walk = walk
    this.agent = agent
    this.#observer = observer
    this.deployment = new Deployment(walk, agent, words)
    const { state, role } = this.deployment
    const hasReports = walk.model.agents.every(({ version }) => version === 'current')
    this.situation = { wanted: state, listed: [], roles: [role], hasReports, wasWithdrawn: false }
  }

  async begin(): Promise<void> {
    const { walk, deployment } = this
    await deployment.install()
    const dependent = await addDependent(walk, this.#observer, this.agent)
    await waitUntil(walk, walk.deadlines.settledAt)
    for (const tag of ['', deployment.role, 'v1', 'v2']) {
      const readers = Object.entries(await readersOf(walk, this.#observer, tag, () => this.#isOver || walk.isOver))
      this.#lookups.push({ tag, readers, expected: 'either', dueAt: 0 })
    }
    if (!deployment.isDenied) {
      this.#dependents.set('a service with an alias check', dependent)
      if (await dependent())
        this.#dependents.set('a session on an alias check', await addDependentSession(walk, this.#observer))
    }
    await this.changed(0)
  }

  async end(): Promise<void> {
    this.#isOver = true
    await removeDependent(this.walk, this.#observer)
    await this.deployment.remove()
  }

  /** Whatever is present may leave the answers for this long. */
  excuse(boundMs: Millis): void {
    for (const lookup of this.#lookups) if (lookup.expected === 'present') lookup.dueAt = this.walk.now + boundMs
    this.#dependents.clear()
  }

  /** Call after each event. It excuses only the lookups whose result changes, and returns once all were judged. */
  async changed(boundMs: Millis, since: Instant = this.walk.now): Promise<void> {
    const { walk, situation } = this
    this.#updateSituation()
    for (const lookup of this.#lookups) {
      const isUnknown = this.isUnknown || (this.hasUnknownTags && lookup.tag !== '')
      const expected = isUnknown ? 'either' : expectationOf(situation, lookup.tag)
      if (expected !== lookup.expected) Object.assign(lookup, { expected, dueAt: since + boundMs })
    }
    if (this.#lookups[0]!.expected !== 'present') this.#dependents.clear()
    const end = Math.max(walk.now, since + boundMs) + POLLS_PER_ROUND * POLL_MS
    for (; walk.now < end && !walk.isOver; await walk.driver.sleep(POLL_MS)) await this.#poll()
  }

  #updateSituation(): void {
    const { situation, deployment } = this
    const wanted = deployment.state
    situation.wanted = wanted
    if (deployment.hasTool) situation.listed = situation.listed.map((state) => ({ ...state, tags: wanted.tags }))
    if (deployment.isDenied) situation.listed = []
    else if (!this.agent.isCutOff) situation.listed = this.isRevoked ? [...situation.listed, wanted] : [wanted]
    const isHealthSynced = this.syncsHealth && situation.hasReports && !this.agent.isCutOff
    if (isHealthSynced) situation.listed = situation.listed.map((state) => ({ ...state, isHealthy: wanted.isHealthy }))
    const isSynced = !this.agent.isCutOff && !this.isRevoked
    situation.wasWithdrawn =
      !isSynced && (situation.wasWithdrawn || !wanted.isHealthy || lostRoles(situation).length > 0)
  }

  async #poll(): Promise<void> {
    const turn = this.#polls++ % POLLS_PER_ROUND
    const [untagged] = this.#lookups
    await Promise.all([
      this.#judgeNeighbour(),
      ...Array.from(this.#dependents, (reader) => turn === 0 && this.#judge(untagged!, reader)),
      ...this.#lookups.flatMap((lookup) =>
        lookup.readers.map((reader, at) => at % POLLS_PER_ROUND === turn && this.#judge(lookup, reader)),
      ),
    ])
  }

  async #judge({ tag, expected, dueAt }: Lookup, [name, read]: [string, Reader]): Promise<void> {
    const { walk } = this
    const isDue = walk.now >= dueAt
    const isShown = await read()
    const what = `the database on ${this.agent.id}${tag && ` with the tag ${tag}`}`
    const { wanted, wasWithdrawn } = this.situation
    const mayBeWithdrawn = lostRoles(this.situation).length > 0 || (this.isRevoked && wasWithdrawn)
    if (isShown !== undefined)
      walk.presence.observe(what, name, { isHealthy: matches(wanted, tag), isShown, mayBeWithdrawn })
    if (isDue && isShown === false && expected === 'present') walk.fail('lost-database', `${name} lacks ${what}`)
    if (isDue && isShown === true && expected === 'absent') walk.fail('dead-database', `${name} has ${what}`)
  }

  /** The judge of discovery excuses the instances of an agent that is cut off. */
  async #judgeNeighbour(): Promise<void> {
    const { walk } = this
    const { deadlines, now } = walk
    for (const [key, { service, agent, node }] of deadlines.healthy) {
      const isJudged = service === 'web' && agent?.cut !== undefined && now < agent.cut.until
      if (!isJudged || now < deadlines.dueAt(key) || (agent === this.agent && this.#mayNodeBeWithdrawn)) continue
      const path = `/v1/health/service/web?passing&filter=${encodeURIComponent(`Node.Node == "${node}"`)}`
      if ((await hasEntries(walk, walk.server, path)) === false)
        walk.fail('lost-neighbour', `the catalog lacks web on ${node}, whose agent cannot sync`)
    }
  }

  get #mayNodeBeWithdrawn(): boolean {
    return this.isUnknown || (this.hasNodeFailed && !this.situation.hasReports)
  }
}
