/**
 * The model of a failover, and its judges.
 *
 * Each datacenter has up to two nodes without an agent, `a` and `b`, each with an instance of `shop` and one of `till`
 * that pass and fail together. Those of `a` have the tag `primary`. Only `shop` is ever declared.
 */
import type { Instant, Millis } from '../../../../../src/base/text/units.ts'
import { BOUNDS_MS } from '../../bounds.ts'
import type { SiteData } from '../../model.ts'
import { READ_TIMEOUT_MS } from '../../walk.ts'
import type { Federation, Site } from './federation.ts'
import { type Reader, readersOf } from './readers.ts'
import { Recent } from './recent.ts'

export const [DECLARED, UNDECLARED, TAG] = ['shop', 'till', 'primary']
export const NODES = ['a', 'b']
const POLL_MS: Millis = 3000
/** What a local change takes to reach an application, and the model to notice that a server has stopped. */
const DELIVERY_MS: Millis = 500
const [NOERROR, NXDOMAIN, RCODE_MASK] = [0, 3, 0xf]

export const addressOf = ({ name }: Site, node: string) => `198.18.${name.at(-1)}.${NODES.indexOf(node) + 1}`
const datacenterOf = (address: string) => `dc${address.split('.')[2]}`
const hasTag = (address: string) => address.endsWith('.1')

type Instances = [address: string, isPassing: boolean][]
type Declaration = NonNullable<SiteData['failover']>

interface Lookup {
  /** A path, or a name in DNS. `DC` stands for the reader's own datacenter. */
  query: string
  mayFailOver?: boolean
  isTagged?: boolean
  hasCritical?: boolean
}

const HEALTH = `/v1/health/service/${DECLARED}`
const WATCHED: Lookup[] = [
  { query: `${HEALTH}?passing`, mayFailOver: true },
  { query: `${HEALTH}?passing&cached`, mayFailOver: true },
  { query: `${HEALTH}?passing&tag=${TAG}`, mayFailOver: true, isTagged: true },
  { query: `${HEALTH}?passing&dc=DC` },
]
const POLLED: Lookup[] = [
  { query: `${DECLARED}.service.consul`, mayFailOver: true },
  { query: `${TAG}.${DECLARED}.service.consul`, mayFailOver: true, isTagged: true },
  { query: `${DECLARED}.service.DC.consul` },
  { query: `${UNDECLARED}.service.consul` },
  { query: `${HEALTH}?passing`, mayFailOver: true },
  { query: `${HEALTH}?passing&cached&dc=DC` },
  { query: `${HEALTH}?passing&filter=Service.Port==80` },
  { query: HEALTH, hasCritical: true },
  { query: `/v1/catalog/service/${DECLARED}`, hasCritical: true },
  { query: `/v1/health/service/${UNDECLARED}?passing` },
]

type Place = { Address: string; Datacenter: string }
/** Of the health endpoint, or of the catalog. */
type Row = { Node: Place } | (Place & { Node: string })

/** A row that does not carry its real datacenter matches no expected answer. */
function textOf(rows: Row[]): string {
  const places = rows.map((row) => ('Address' in row ? row : row.Node))
  return places
    .map(({ Address, Datacenter }) => (Datacenter === datacenterOf(Address) ? Address : `${Address} in ${Datacenter}`))
    .sort()
    .join()
}

function select(instances: Instances, { isTagged, hasCritical }: Lookup): string {
  return instances
    .filter(([address, isPassing]) => (isPassing || hasCritical) && (hasTag(address) || !isTagged))
    .map(([address]) => address)
    .sort()
    .join()
}

/** What one datacenter may know. */
class View {
  readonly declaration = new Recent<Declaration | null>(BOUNDS_MS.write)
  readonly #federation: Federation
  readonly #site: Site
  readonly #views: ReadonlyMap<Site, View>
  readonly #local = new Recent<Instances>(BOUNDS_MS.failover)
  /** A target that is skipped counts as one without instances. */
  readonly #targets = new Map<string, { site: Site; instances: Recent<Instances>; reachedAt: Instant }>()

  constructor(federation: Federation, own: Site, views: ReadonlyMap<Site, View>) {
    this.#views = views
    this.#federation = federation
    this.#site = own
    for (const site of federation.sites.filter((each) => each !== own))
      this.#targets.set(site.name, { site, instances: new Recent(BOUNDS_MS.failover), reachedAt: 0 })
    federation.onUpdate.push(() => this.#update())
  }

  #update(): void {
    const [federation, own] = [this.#federation, this.#site]
    const { now } = federation.walk
    const instancesOf = (site: Site) => federation.dataOf(site).map(({ instances }): Instances => [...instances])
    const isCalm = federation.isCalm(own)
    const declarations = federation.dataOf(federation.primary).map(({ failover }) => failover ?? null)
    if (federation.hasOnlyStrayPrimary && own !== federation.primary) declarations.push(null)
    if (federation.isResetting(own)) this.declaration.revive(now)
    this.declaration.update(now, declarations, !federation.isFed(own))
    this.#local.update(now, instancesOf(own), !isCalm)
    for (const target of this.#targets.values()) {
      const link = federation.link(own, target.site)
      // A target serves only those who have the same declaration as it has.
      const mayRefuse = [own, target.site].some((site) => this.#views.get(site)!.declaration.since(now).includes(null))
      const isNew = this.declaration
        .since(now)
        .some((each) => !each?.Nearest && !each?.Datacenters.includes(target.site.name))
      if (link !== 'down' || !isCalm) target.reachedAt = now
      const isUnnoticed = now < target.reachedAt + BOUNDS_MS.skip + DELIVERY_MS - BOUNDS_MS.failover
      const current = [
        ...(link === 'down' ? [] : instancesOf(target.site)),
        ...(link === 'up' && !mayRefuse && !isNew ? [] : [[]]),
      ]
      if (federation.isResetting(own)) target.instances.revive(now)
      target.instances.update(now, current, link === 'down' ? isUnnoticed : link === 'unsure' || !isCalm)
    }
  }

  /** The answers that were right at any moment since then. */
  answers(lookup: Lookup, since: Instant): Set<string> {
    const local = this.#local.since(since).map((instances) => select(instances, lookup))
    if (!lookup.mayFailOver || !local.includes('')) return new Set(local)
    const remote = this.declaration.since(since).flatMap((declaration) => {
      if (declaration === null || (lookup.isTagged && !declaration.Tags.includes(TAG))) return ['']
      const all = [...this.#targets.keys()]
      const orders = declaration.Nearest ? [all, all.toReversed()] : [declaration.Datacenters]
      return orders.flatMap((order) => this.#firstHealthy(order, lookup, since))
    })
    return new Set([...local.filter(Boolean), ...remote])
  }

  #firstHealthy([name, ...rest]: string[], lookup: Lookup, since: Instant): string[] {
    if (name === undefined) return ['']
    return (this.#targets.get(name)?.instances.since(since) ?? [[]]).flatMap(
      (instances) => select(instances, lookup) || this.#firstHealthy(rest, lookup, since),
    )
  }
}

export class FailoverJudge {
  readonly #federation: Federation
  readonly #views = new Map<Site, View>()
  readonly #readers: Reader[]

  constructor(federation: Federation) {
    const { walk, sites } = federation
    this.#federation = federation
    for (const site of sites) this.#views.set(site, new View(federation, site, this.#views))
    this.#readers = sites.flatMap((site) => readersOf(federation, site))
    for (const reader of this.#readers) {
      let turn = 0
      walk.repeat(POLL_MS, () => this.#poll(reader, POLLED[turn++ % POLLED.length]!))
      for (const lookup of WATCHED) {
        const path = lookup.query.replace('DC', reader.site.name)
        reader.watch<Row>(path, textOf, (rows) =>
          this.#judge(reader, lookup, `a watch of ${path}`, textOf(rows), walk.now),
        )
      }
    }
  }

  /** Makes every lookup everywhere, as soon as a change must have arrived. */
  sweepAfter(boundMs: Millis): void {
    const { walk } = this.#federation
    const sweep = (reader: Reader) => POLLED.map((lookup) => this.#poll(reader, lookup))
    walk.deadlines.allow(boundMs + READ_TIMEOUT_MS)
    walk.driver
      .sleep(boundMs + 1)
      .then(() => Promise.all(this.#readers.flatMap(sweep)))
      .catch(walk.onError)
  }

  /** The declarations that the site may have now. */
  declarationsAt(site: Site): (Declaration | null)[] {
    return this.#views.get(site)!.declaration.since(this.#federation.walk.now)
  }

  async #poll(reader: Reader, lookup: Lookup): Promise<void> {
    const askedAt = this.#federation.walk.now
    const query = lookup.query.replace('DC', reader.site.name)
    const answer = query.startsWith('/')
      ? await reader.get<Row>(query).then((rows) => rows && textOf(rows))
      : (await reader.ask(query, () => resolve(reader, query)))?.sort().join()
    // Without a running server, a client agent's DNS has the last answer that it was asked for, however old.
    const isLastKnown = !query.startsWith('/') && reader.site.processes.size === 0
    if (answer !== undefined && !isLastKnown) this.#judge(reader, lookup, query, answer, askedAt)
  }

  #judge(reader: Reader, lookup: Lookup, what: string, answer: string, since: Instant): void {
    const allowed = this.#views.get(reader.site)!.answers(lookup, since)
    if (allowed.has(answer)) return
    const expected = [...allowed].map((each) => `[${each}]`).join(' or ')
    reader.fail(lookup.mayFailOver ? 'failover' : 'local-truth', what, `has [${answer}], not ${expected}`)
  }
}

async function resolve({ agent }: Reader, name: string): Promise<string[] | string> {
  const response = await agent.process?.resolve(name, READ_TIMEOUT_MS)
  const code = response && response.flags! & RCODE_MASK
  if (code !== NOERROR && code !== NXDOMAIN) return String(code ?? 'timeout')
  return response!.answers!.flatMap((answer) => (answer.type === 'A' ? answer.data : []))
}
