/** Derives the questions of a rehearsal from the snapshot, and samples each kind. Consul is not asked for this. */
import { type Random, shuffle } from '../../base/random.ts'
import type { Grants } from '../../core/acl/grants.ts'
import { TYPE } from '../../core/dns/message.ts'
import type { AclPolicy } from '../../model/acl/acl.ts'
import { CONFIG_KINDS } from '../../model/config-entries/config-entry.ts'
import type { LoggedReads } from './log.ts'
import { fieldOf, listOf, textOf } from './mismatches.ts'
import { dnsQuestion, type Zone } from './names.ts'
import { Permissions, type Token } from './permissions.ts'
import type { Batch, Planned, Read, Subject } from './question.ts'
import { httpQuestion, urlOf } from './reads.ts'

export interface PlanOptions {
  read: Read
  zone: Zone
  /** Why no DNS question can be compared, if so. */
  dnsObstacle?: string
  /** The most questions of one kind. */
  sample: number
  random: Random
  /** The agent's version is at least this. */
  isAtLeast(major: number, minor: number): boolean
  /** The wall clock, in milliseconds. */
  now: number
}

const OUTSIDE_SAMPLE = 'outside the sample (-sample)'
/** A prefix with more keys is not read with its values. */
const PREFIX_KEYS_MAX = 100
/** An expiry has no index, so a token that may expire during the rehearsal is left out. */
const TOKEN_LIFE_MS_MIN = 3_600_000

const namesOf = (rows: unknown[], field = 'Name') => rows.map((row) => textOf(row, field))

export class Plan {
  readonly batches: Batch[] = []
  /** What the intended differences need to know of the state. */
  readonly context = {
    services: new Set<string>(),
    destinations: new Set<string>(),
    wildcardGateways: new Set<string>(),
  }
  readonly #options: PlanOptions

  constructor(options: PlanOptions) {
    this.#options = options
  }

  async addState(): Promise<void> {
    await this.#addMesh(await this.#addCatalog())
    await this.#addKeys()
    await this.#addQueries()
    if (this.#options.zone.accessor !== undefined) await this.#addAcls()
  }

  addLog({ questions, refused }: LoggedReads): void {
    const subject = 'reads in the log'
    for (const kind of Map.groupBy(questions, ({ label }) => label).values()) this.#add(subject, kind, (each) => each)
    for (const [reason, count] of refused) this.batches.push({ subject, questions: [], omitted: { count, reason } })
  }

  #add<T>(subject: Subject, items: Iterable<T>, question: (item: T) => Planned): void {
    const { sample, random, dnsObstacle } = this.#options
    const all = shuffle([...items], random)
    const questions = all.slice(0, sample).map((item) => {
      const planned = question(item)
      const isDns = typeof planned !== 'string' && planned.type !== undefined
      return isDns ? (dnsObstacle ?? planned) : planned
    })
    this.batches.push({ subject, questions, omitted: { count: all.length - questions.length, reason: OUTSIDE_SAMPLE } })
  }

  #get(subject: Subject, routes: string[], names: Iterable<string> = ['']): void {
    for (const route of routes) this.#add(subject, names, (name) => httpQuestion(urlOf(route, name)))
  }

  #resolve(kind: string, types: number[], names: string[]): void {
    const { zone } = this.#options
    for (const type of types)
      this.#add('DNS names', names, (name) => dnsQuestion(`${name}.${kind}.${zone.domains[0]}`, type, zone))
  }

  async #list(path: string): Promise<unknown[]> {
    return listOf(await this.#options.read(`/v1/${path}`))
  }

  async #addCatalog(): Promise<string[]> {
    const tags = Object.entries((await this.#options.read('/v1/catalog/services')) ?? {})
    const services = tags.map(([name]) => name)
    const tagged = tags.flatMap(([name, own]) => listOf(own).map((tag) => ({ name, tag: String(tag) })))
    for (const row of await this.#list('internal/ui/services'))
      if (!textOf(row, 'Kind') && fieldOf(row, 'InstanceCount'))
        this.context.services.add(textOf(row, 'Name').toLowerCase())
    const nodes = namesOf(await this.#list('catalog/nodes'), 'Node')
    this.#get('services', ['catalog/services'])
    this.#get('services', ['catalog/service/*'], services)
    this.#add('services', tagged, ({ name, tag }) =>
      httpQuestion(`${urlOf('catalog/service/*', name)}?${new URLSearchParams({ tag })}`),
    )
    this.#get('health', ['health/state/critical', 'health/state/warning'])
    this.#get(
      'health',
      ['health/service/*', 'health/service/*?passing', 'health/checks/*', 'health/connect/*'],
      services,
    )
    this.#get('nodes', ['catalog/nodes'])
    this.#get('nodes', ['catalog/node/*', 'health/node/*'], nodes)
    const taggedNames = tagged.map(({ name, tag }) => `${tag}.${name}`)
    this.#resolve('service', [TYPE.A, TYPE.AAAA, TYPE.SRV], services)
    this.#resolve('service', [TYPE.SRV], taggedNames)
    this.#resolve('node', [TYPE.A, TYPE.TXT], nodes)
    return services
  }

  async #addMesh(registered: string[]): Promise<void> {
    const services = new Set(registered)
    for (const kind of CONFIG_KINDS) {
      // Before Consul 1.9, intentions are not config entries.
      if (kind === 'service-intentions' && !this.#options.isAtLeast(1, 9)) continue
      const entries = await this.#list(`config/${kind}`)
      const names = namesOf(entries).map((name) => name || kind)
      if (entries.length > 0) this.#get('config entries', [`config/${kind}`])
      this.#get('config entries', [`config/${kind}/*`], names)
      if (/^(ingress|terminating)-/.test(kind)) this.#get('services', ['catalog/gateway-services/*'], names)
      if (kind.startsWith('service-')) for (const name of names) services.add(name)
      for (const entry of entries) this.#noteContext(entry)
    }
    services.delete('*')
    if (this.#options.isAtLeast(1, 11)) this.#get('discovery chains', ['discovery-chain/*'], services)
    else this.#add('discovery chains', services, () => 'before Consul 1.11, the targets of a chain have other IDs')
    this.#get('intentions', ['connect/intentions'])
    const intentions = await this.#list('connect/intentions')
    const ask = (route: string, query: Record<string, string>) =>
      httpQuestion(`/v1/connect/intentions/${route}?${new URLSearchParams(query)}`)
    for (const [by, field] of Object.entries({ source: 'SourceName', destination: 'DestinationName' }))
      this.#add('intentions', new Set(namesOf(intentions, field)), (name) => ask('match', { by, name }))
    const anyService = () => registered[this.#options.random.int(registered.length || 1)] ?? 'consul'
    const exact = (name: string) => (name === '*' ? anyService() : name)
    const pairs = intentions.flatMap((row) => {
      const destination = exact(textOf(row, 'DestinationName'))
      return [exact(textOf(row, 'SourceName')), anyService()].map((source) => ({ source, destination }))
    })
    this.#add('intentions', pairs, (pair) => ask('check', pair))
  }

  #noteContext(entry: unknown): void {
    const name = textOf(entry, 'Name').toLowerCase()
    const linked = [entry, ...listOf(fieldOf(entry, 'Listeners'))].flatMap((each) => listOf(fieldOf(each, 'Services')))
    if (fieldOf(entry, 'Destination')) this.context.destinations.add(name)
    if (namesOf(linked).includes('*')) this.context.wildcardGateways.add(name)
  }

  async #addKeys(): Promise<void> {
    const keys = (await this.#list('kv/?keys')) as string[]
    // In the sorted list, a prefix is small if the keys that are this far from one of its own lie outside it.
    const small = new Set<string>()
    const large = new Set<string>()
    for (const [at, key] of keys.entries()) {
      const prefix = key.slice(0, key.lastIndexOf('/') + 1)
      const isLarge = [at - PREFIX_KEYS_MAX, at + PREFIX_KEYS_MAX].some((far) => keys[far]?.startsWith(prefix))
      ;(isLarge ? large : small).add(prefix)
    }
    for (const prefix of large) small.delete(prefix)
    this.#get('keys and sessions', ['session/list'])
    this.#get('keys and sessions', ['kv/*'], keys)
    this.#get('keys and sessions', ['kv/*?recurse'], small)
    this.#get('keys and sessions', ['kv/*?keys&separator=/'], new Set(['', ...small, ...large]))
  }

  async #addQueries(): Promise<void> {
    const queries = (await this.#list('query')).filter((row) => !textOf(row, 'Template', 'Type'))
    const names = queries.map((row) => textOf(row, 'Name') || textOf(row, 'ID'))
    this.#get('prepared queries', ['query'])
    this.#get('prepared queries', ['query/*/execute'], names)
    this.#resolve('query', [TYPE.SRV], names)
  }

  async #addAcls(): Promise<void> {
    const { read, zone, random, isAtLeast, now } = this.#options
    const policies = new Map<string, AclPolicy>()
    for (const id of namesOf(await this.#list('acl/policies'), 'ID'))
      policies.set(id, (await read(urlOf('acl/policy/*', id))) as AclPolicy)
    const roles = new Map((await this.#list('acl/roles')).map((role) => [textOf(role, 'ID'), role as Grants]))
    const tokens = (await this.#list('acl/tokens')) as Token[]
    const directory = { policy: (id: string) => policies.get(id), role: (id: string) => roles.get(id) }
    const permissions = new Permissions(tokens, directory, zone.datacenter)
    const ask = (question: (token: Token) => Planned) =>
      this.#add('access control', tokens, (token) =>
        Date.parse(textOf(token, 'ExpirationTime')) < now + TOKEN_LIFE_MS_MIN
          ? 'the token expires within an hour'
          : question(token),
      )
    this.#get('access control', ['acl/policies', 'acl/roles', 'acl/auth-methods', 'acl/binding-rules'])
    this.#get('access control', ['acl/policy/*'], [...policies.keys()])
    ask(({ AccessorID }) => httpQuestion(urlOf('acl/token/*', AccessorID)))
    ask((token) => permissions.question(token, isAtLeast(1, 14), random))
  }
}
