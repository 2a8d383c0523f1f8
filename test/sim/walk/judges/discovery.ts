/**
 * Applications look up, watch and read with `?cached` every service at every client agent, and read the leader's
 * catalog. A healthy instance never leaves their answers, and no other is in them, except while a change of that very
 * instance is under way.
 */
import type { Instant, Millis } from '../../../../src/base/text/units.ts'
import { BOUNDS_MS } from '../bounds.ts'
import { keyOf } from '../deadlines.ts'
import { type AgentProcess, NO_REPLY, type Reply } from '../driver.ts'
import { type Agent, SERVICES } from '../model.ts'
import { ignoreUnanswered } from '../operator.ts'
import { READ_TIMEOUT_MS, type Walk } from '../walk.ts'
import type { HealthEntry } from './catalog.ts'

const POLL_MS: Millis = 2000
/** Outlasts the default wait of a blocking query. */
const WATCH_TIMEOUT_MS: Millis = 330_000
const [NOERROR, NXDOMAIN, RCODE_MASK] = [0, 3, 0xf]

const addressesOf = (entries: HealthEntry[]) => entries.map(({ Node }) => Node.Address)

export function monitorDiscovery(walk: Walk): void {
  for (const service of SERVICES) {
    readCatalog(walk, service)
    for (const agent of walk.model.agents.filter(({ role }) => role === 'client')) {
      lookUp(walk, service, agent)
      watch(walk, service, agent)
      readCached(walk, service, agent)
    }
  }
}

function readCatalog(walk: Walk, service: string): void {
  const answers = new Answers(walk, service, 'the catalog')
  walk.repeat(POLL_MS, async () => {
    const { server, now } = walk
    const entries = await walk
      .list<HealthEntry>(server, `/v1/health/service/${service}?passing`)
      .catch(ignoreUnanswered)
    if (entries !== undefined) answers.judge(server!, addressesOf(entries), now)
  })
}

function readCached(walk: Walk, service: string, agent: Agent): void {
  const answers = new Answers(walk, service, '?cached')
  walk.repeat(2 * POLL_MS, async () => {
    const { process } = agent
    const askedAt = walk.now
    const path = `/v1/health/service/${service}?passing&cached`
    const entries = await walk.list<HealthEntry>(agent, path).catch(ignoreUnanswered)
    if (entries !== undefined && agent.process === process) answers.judge(agent, addressesOf(entries), askedAt)
  })
}

function lookUp(walk: Walk, service: string, agent: Agent): void {
  const answers = new Answers(walk, service, walk.plan.features.includes('dns-cache') ? 'cached DNS' : 'DNS')
  let knownAt: AgentProcess | undefined
  let hadServersAt: Instant = 0
  walk.repeat(POLL_MS, async () => {
    const { process } = agent
    const askedAt = walk.now
    const response = await process?.resolve(`${service}.service.consul`, READ_TIMEOUT_MS)
    if (process === undefined || agent.process !== process) return
    const code = response && response.flags! & RCODE_MASK
    const hasServers = !agent.isCutOff && askedAt > Math.max(agent.readyAt, walk.deadlines.availableAt)
    if (hasServers) hadServersAt = askedAt
    const isKnown = knownAt === process && hadServersAt >= walk.deadlines.resumedAt
    // A name that has lost its last instance since the previous lookup has no last known answer.
    const hasInstance = () => [...walk.deadlines.healthy.values()].some((each) => each.service === service)
    const mustAnswer = hasServers || (walk.deadlines.isRecovering && isKnown && hasInstance())
    knownAt = response?.answers?.length ? process : undefined
    if (code === NOERROR || code === NXDOMAIN)
      answers.judge(
        agent,
        response!.answers!.flatMap((answer) => (answer.type === 'A' ? answer.data : [])),
        askedAt,
      )
    else {
      answers.record(agent, [])
      if (mustAnswer) walk.fail('no-answer', `DNS at ${agent.id} fails for ${service}: ${code ?? 'timeout'}`)
    }
  })
}

function watch(walk: Walk, service: string, agent: Agent): void {
  const answers = new Answers(walk, service, 'the watch')
  let last: { process: AgentProcess | undefined; index: string | undefined; addresses: string[] } | undefined
  const current = () => (last?.process === agent.process ? last : undefined)
  const judge = async () => current() && answers.judge(agent, last!.addresses, walk.now)
  walk.repeat(POLL_MS, judge)
  let abandon = () => {}
  walk.watches.push({
    restart() {
      last = undefined
      abandon()
    },
  })
  walk.repeat(10, async () => {
    const { process } = agent
    const request = `GET /v1/health/service/${service}?passing&index=${current()?.index ?? 0}`
    const { status, body, index } = await new Promise<Reply>((resolve, reject) => {
      abandon = () => resolve(NO_REPLY)
      walk
        .send(agent, request, '', { timeoutMs: WATCH_TIMEOUT_MS, token: walk.tokens.get(service) })
        .then(resolve, reject)
    })
    if (status !== 200 || agent.process !== process) return walk.driver.sleep(1000)
    last = { process, index, addresses: addressesOf(JSON.parse(String(body))) }
    return judge()
  })
}

/** The successive answers that one application gets. */
class Answers {
  readonly #walk: Walk
  readonly #service: string
  readonly #source: string
  #missingSince = new Map<string, Instant>()
  /** Without an earlier answer, an agent can only pass on that of a server on the minority's side. */
  readonly #informed = new WeakSet<AgentProcess>()

  constructor(walk: Walk, service: string, source: string) {
    this.#walk = walk
    this.#service = service
    this.#source = source
  }

  /** For the comparison with another run, in which the agents may have other addresses. */
  record(at: Agent, addresses: string[]): void {
    const { model, deadlines, presence } = this.#walk
    const service = this.#service
    const reader = at.role === 'client' ? `${this.#source} at ${at.id}` : this.#source
    // An agent in a partition leaves out the instances that its applications cannot reach, if others remain.
    const isIsolated = at.cut !== undefined && !at.cut.isPartial && this.#walk.now < at.cut.until
    const places = model.agents.map(({ id, address }) => [id, address] as const)
    for (const [name, address] of [...places, ...model.stored.externals]) {
      const agent = model.agents.find(({ id }) => id === name)
      const isRegistered = this.#walk.now >= (agent?.unregisteredUntil ?? 0)
      presence.observe(`${service} on ${name}`, reader, {
        isHealthy: isRegistered && (deadlines.healthy.get(keyOf({ service, address }))?.isCertain ?? false),
        isShown: addresses.includes(address),
        mayBeWithdrawn: isIsolated && addresses.length > 0 && agent?.cut !== at.cut,
      })
    }
  }

  judge(at: Agent, addresses: string[], askedAt: Instant): void {
    this.record(at, addresses)
    const walk = this.#walk
    const { deadlines } = walk
    const cutOf = (agent: Agent | undefined) =>
      agent?.cut !== undefined && askedAt < agent.cut.until ? agent.cut : undefined
    if ((cutOf(at)?.since ?? askedAt) < deadlines.restoredAt) return
    /** A change cannot cross a partition, whichever of the two is behind it. */
    const isDue = (key: string) =>
      deadlines.dueAt(key) <= Math.min(cutOf(at)?.since ?? askedAt, cutOf(deadlines.agentOf(key))?.since ?? askedAt)
    const report = (kind: string, verb: string, key: string) =>
      walk.fail(
        kind,
        `${this.#source} at ${at.id} ${verb} ${key} (${deadlines.agentOf(key)?.id ?? 'never healthy on an agent'})`,
      )
    const shown = addresses.map((address) => keyOf({ service: this.#service, address }))
    for (const key of shown) if (!deadlines.healthy.has(key) && isDue(key)) report('dead-instance', 'has', key)

    if (cutOf(at) === undefined && at.process !== undefined) this.#informed.add(at.process)
    if (at.isCutOff && !this.#informed.has(at.process!)) return

    const missingSince = new Map<string, Instant>()
    for (const [key, { service, agent, isCertain }] of deadlines.healthy) {
      const areOnOneSide = cutOf(agent) === cutOf(at)
      if (service !== this.#service || shown.includes(key) || !isCertain || !isDue(key) || !areOnOneSide) continue
      const since = this.#missingSince.get(key) ?? askedAt
      missingSince.set(key, since)
      // Without an earlier answer, an agent depends on the catalog, which only a leader can correct.
      const correctableAt = this.#informed.has(at.process!) ? since : Math.max(since, deadlines.availableAt)
      if (cutOf(at) === undefined) report('lost-instance', 'lacks', key)
      else if (askedAt - correctableAt > BOUNDS_MS.refutation) report('lost-in-partition', 'lacks', key)
    }
    this.#missingSince = missingSince
  }
}
