/** The datacenters of a plan with `sites`: what each has stored, when it must work, and when it must reach the others. */
import type { Instant, Millis } from '../../../../../src/base/text/units.ts'
import { BOUNDS_MS } from '../../bounds.ts'
import type { AgentProcess } from '../../driver.ts'
import { type Agent, noSiteData, type SiteData } from '../../model.ts'
import type { Walk } from '../../walk.ts'

/** How often the model notices what the steps of other features have done. */
const TICK_MS: Millis = 250
/** A restore, and the leader's start on the new state. */
const RESET_MS: Millis = 2 * BOUNDS_MS.write

/** `unsure` while servers start, are elected or rejoin. */
export type Link = 'up' | 'unsure' | 'down'

export class Site {
  readonly name: string
  readonly servers: readonly Agent[]
  /** Those of its servers. One that is leaving still answers. */
  readonly processes = new Set<AgentProcess>()
  client: Agent | undefined
  data = noSiteData()
  /** What `data` becomes with the write that is under way. */
  pending: SiteData | undefined
  /** Until this time, it may have no leader. */
  troubledUntil: Instant = 0
  /** Until this time, the other datacenters may fail to reach it. */
  unroutedUntil: Instant = 0
  /** Until this time, its state is being replaced, so its answers and indexes may go back. */
  resetUntil: Instant = 0
  /** Until this time, it may lack the primary's tokens. */
  tokenlessUntil: Instant = 0

  constructor(name: string, servers: readonly Agent[]) {
    this.name = name
    this.servers = servers
  }
}

export class Federation {
  readonly walk: Walk
  /** dc1, dc2, and perhaps dc3. */
  readonly sites: readonly [Site, Site, ...Site[]]
  primary: Site
  /** While it lasts, the servers disagree on the primary. */
  isPromoting = false
  /** The last partition that has kept all agents of dc2 together. */
  wanCut: Agent['cut']
  /** They run at the end of each `update`. */
  readonly onUpdate: (() => void)[] = []
  readonly #seen = new Map<Site, Pick<Agent, 'process' | 'directory'>>()

  constructor(walk: Walk, sites: Federation['sites']) {
    this.walk = walk
    this.sites = sites
    this.primary = sites[0]
    sites[0].data = walk.model.stored.site
    for (const site of sites.slice(1)) this.#seen.set(site, { ...site.servers[0]! })
    walk.repeat(TICK_MS, async () => this.update())
  }

  get hasAcls(): boolean {
    return this.walk.plan.features.some((name) => name === 'acl' || name === 'tokens')
  }

  find(name: string | undefined): Site | undefined {
    return name === 'primary' ? this.primary : this.sites.find((site) => site.name === name)
  }

  serverOf(site: Site): Agent | undefined {
    return site === this.sites[0] ? this.walk.server : site.servers.find(({ process }) => process !== undefined)
  }

  /** What the site's servers may have now. New ones are empty until the operator restores the snapshot. */
  dataOf(site: Site): SiteData[] {
    const isBlank = site === this.sites[0] && this.walk.step === 'replace-servers' && this.isResetting(site)
    return [site.data, ...(site.pending ? [site.pending] : []), ...(isBlank ? [noSiteData()] : [])]
  }

  isResetting(site: Site): boolean {
    return this.walk.now < site.resetUntil
  }

  /** The others then take that server for the rebuilt primary, and copy its empty state (docs/reference/failures.md). */
  get hasOnlyStrayPrimary(): boolean {
    return this.walk.step === 'stray-server' && this.primary === this.sites[0] && this.primary.processes.size === 0
  }

  /** Whether it must have answered at once, ever since that time. */
  isCalm(site: Site, since = this.walk.now): boolean {
    return since >= Math.max(site.troubledUntil, site.resetUntil, site.tokenlessUntil)
  }

  /** Whether `from` can ask `to`. An election in `from` makes no difference to that. */
  link(from: Site, to: Site): Link {
    const { now } = this.walk
    const isCut = [from, to].includes(this.sites[1]) && this.sites[1].servers[0]!.isCutOff
    if (isCut || (to.processes.size === 0 && !to.servers.some(({ isStarting }) => isStarting))) return 'down'
    const joinedAt = [...from.servers, ...to.servers]
      .filter(({ isReachable }) => isReachable)
      .map(({ readyAt, wanNameFreeAt }) => Math.max(readyAt, wanNameFreeAt + BOUNDS_MS.start))
    const isUp = now >= Math.max(to.unroutedUntil, to.resetUntil, from.resetUntil, ...joinedAt)
    return isUp && !this.isPromoting ? 'up' : 'unsure'
  }

  /** Whether what the primary stores must reach the site without delay. */
  isFed(site: Site): boolean {
    return this.isCalm(site) && (site === this.primary || this.link(site, this.primary) === 'up')
  }

  /** Whether the agent's answers since that time count. Those of an agent that has lost its servers may be of any age. */
  isJudged(site: Site, agent: Agent | undefined, since: Instant): boolean {
    if (agent?.process === undefined || since < Math.max(site.resetUntil, site.tokenlessUntil)) return false
    if (site === this.sites[0]) return !agent.isCutOff && since >= agent.readyAt
    const [server] = site.servers as [Agent]
    const isParted = server.cut !== undefined && server.cut !== this.wanCut && since < server.cut.until
    return agent === server || (!isParted && since >= Math.max(agent.readyAt, site.troubledUntil))
  }

  /** Waits for the end of an election or a restore. @returns why the site cannot take a write, if so */
  async awaitCalm(site: Site): Promise<string | undefined> {
    for (this.update(); !this.isCalm(site) && !this.walk.isOver; await this.walk.driver.sleep(TICK_MS)) {
      if (this.serverOf(site) === undefined) return `${site.name} is down`
      if (this.walk.now < site.tokenlessUntil && this.link(site, this.primary) === 'down') return 'it has no tokens'
    }
    return undefined
  }

  /** Makes a write, during which both the old and the new data hold. @param send returns false if it was refused */
  async write(site: Site, change: (data: SiteData) => void, send: () => Promise<unknown>): Promise<void> {
    site.pending = structuredClone(site.data)
    change(site.pending)
    this.update()
    const isDone = (await send()) !== false
    this.update()
    if (isDone) change(site.data)
    site.pending = undefined
    this.update()
  }

  /** Call when the site's servers get another state. */
  reset(site: Site, data: SiteData): void {
    site.data = data
    site.resetUntil = Math.max(this.walk.now, site.troubledUntil) + RESET_MS
  }

  /** Call before each judgement. */
  update(): void {
    this.#observeFirst()
    for (const site of this.sites.slice(1)) this.#observeOther(site)
    for (const site of this.sites) {
      for (const { process } of site.servers)
        if (process !== undefined && !site.processes.has(process)) {
          site.processes.add(process)
          void process.exited.then(() => site.processes.delete(process))
        }
      const mayLoseTokens = this.hasAcls && site !== this.primary
      const isWaiting = this.walk.now < site.tokenlessUntil && this.link(site, this.primary) !== 'up'
      if (mayLoseTokens && (isWaiting || this.isResetting(site) || this.#isPrimaryRebuilt))
        site.tokenlessUntil = this.walk.now + BOUNDS_MS.write
    }
    for (const run of this.onUpdate) run()
  }

  get #isPrimaryRebuilt(): boolean {
    if (this.hasOnlyStrayPrimary) return true
    return this.isResetting(this.primary) && this.walk.step !== 'restore' && this.walk.step !== 'recover-servers'
  }

  #trouble(site: Site, until: Instant): void {
    site.troubledUntil = Math.max(site.troubledUntil, until)
    site.unroutedUntil = site.troubledUntil + BOUNDS_MS.reroute
  }

  #observeFirst(): void {
    const { now, deadlines, model, step } = this.walk
    const [first] = this.sites
    this.#trouble(first, deadlines.availableAt)
    // These steps concern the servers of all datacenters.
    if (step === 'restart') for (const site of this.sites) this.#trouble(site, now + BOUNDS_MS.write)
    for (const site of this.sites) this.#trouble(site, deadlines.resumedAt + BOUNDS_MS.election)
    const isUnderWay = deadlines.restoredAt > now || (deadlines.isRecovering && now < deadlines.availableAt)
    if (model.stored.site !== first.data || isUnderWay) this.reset(first, model.stored.site)
  }

  #observeOther(site: Site): void {
    const { process, directory } = site.servers[0]!
    const seen = this.#seen.get(site)!
    if (process === undefined || process !== seen.process) this.#trouble(site, this.walk.now + BOUNDS_MS.election)
    if (directory !== seen.directory) this.reset(site, noSiteData())
    this.#seen.set(site, { process, directory })
  }
}
