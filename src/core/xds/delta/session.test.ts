import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import fc from '../../../../test/support/fast-check.ts'
import { type DeltaRequest, type DeltaResponse, TYPE_URLS } from '../../../model/envoy/discovery.ts'
import { RESOURCE_TYPES, type ResourceSet, type ResourceType } from '../../../model/envoy/resources.ts'
import { EnvoyModel, type ModelResource, request } from './envoy-model.testing.ts'
import { DeltaSession } from './session.ts'
import { type Rejection, SUBSCRIBED_BYTES_MAX, SubscriptionLimitError } from './subscription.ts'

/**
 * @param spec `NAME@VERSION`, then its children as `TYPE/NAME` and its clusters as `>NAME`. The version `bad` is
 *   invalid.
 */
function resource(spec: string): ModelResource {
  const [id, ...words] = spec.split(' ') as [string, ...string[]]
  const [name, version = '1'] = id.split('@') as [string, string?]
  const children = words.filter((word) => word.includes('/')).map((word) => word.split('/') as [ResourceType, string])
  return {
    name,
    version: [version, ...words].join(' '),
    bytes: new Uint8Array(),
    invalid: version === 'bad',
    children: children.map(([type, name]) => ({ type, name })),
    targets: words.filter((word) => word.startsWith('>')).map((word) => word.slice(1)),
  }
}

type Specs = Partial<Record<ResourceType, string[]>>

function resourceSet(specs: Specs): ResourceSet {
  const mapOf = (type: ResourceType) => new Map((specs[type] ?? []).map(resource).map((each) => [each.name, each]))
  return Object.fromEntries(RESOURCE_TYPES.map((type) => [type, mapOf(type)])) as unknown as ResourceSet
}

const describeResponse = ({ type, resources, removed }: DeltaResponse) =>
  [type, ...resources.map(({ name }) => name), ...removed.map((name) => `-${name}`)].join(' ')

/** A session connected to the model, with a transcript of the responses. */
class Link {
  readonly envoy = new EnvoyModel()
  readonly rejections: Rejection[] = []
  #session = new DeltaSession()
  #desired: ResourceSet | undefined
  #inbox: DeltaResponse[] = []
  #transcript: string[] = []
  readonly #unanswered = new Map<string, string>()

  update(desired: ResourceSet): void {
    this.#desired = desired
    this.#session.update(desired)
  }

  reconnect(desired = this.#desired): void {
    this.#session = new DeltaSession()
    this.#inbox = []
    this.#unanswered.clear()
    this.envoy.reconnect()
    if (desired !== undefined) this.update(desired)
  }

  send(): boolean {
    const response = this.#session.next()
    if (response === undefined) return false
    const typeUrl = TYPE_URLS[response.type]
    assert.ok(!this.#unanswered.has(typeUrl), `two unanswered responses of ${response.type}`)
    this.#unanswered.set(typeUrl, response.nonce)
    this.#inbox.push(response)
    this.#transcript.push(describeResponse(response))
    return true
  }

  deliverRequest(): boolean {
    const next = this.envoy.outbox.shift()
    if (next === undefined) return false
    if (this.#unanswered.get(next.typeUrl) === next.nonce) this.#unanswered.delete(next.typeUrl)
    const rejection = this.#session.receive(next)
    if (rejection !== undefined) this.rejections.push(rejection)
    return true
  }

  deliverResponse(partial = false): boolean {
    const next = this.#inbox.shift()
    if (next !== undefined) this.envoy.receive(next, partial)
    assert.deepEqual(this.envoy.missingClusters(), [], `traffic is dropped after: ${this.#transcript.join(', ')}`)
    return next !== undefined
  }

  /** @returns the responses since the last call */
  settle(): string[] {
    for (let steps = 0; this.send() || this.deliverRequest() || this.deliverResponse(); steps++)
      assert.ok(steps < 1_000, 'the exchange does not end')
    return this.#transcript.splice(0)
  }

  change(specs: Specs): string[] {
    this.update(resourceSet(specs))
    return this.settle()
  }
}

const SIDECAR = {
  secrets: ['leaf'],
  clusters: ['api endpoints/api secrets/leaf'],
  endpoints: ['api'],
  listeners: ['in filters/rbac secrets/leaf', 'out routes/out'],
  filters: ['rbac'],
  routes: ['out >api'],
}
const MOVED = { ...SIDECAR, clusters: ['db endpoints/db'], endpoints: ['db'], routes: ['out >db'] }

function configured(): Link {
  const link = new Link()
  link.change(SIDECAR)
  return link
}

describe('a fallback', () => {
  const fallback = (specs: Specs): ResourceSet => ({ ...resourceSet(specs), isFallback: true })
  const tcp = (content: string, intentions: string) => `in@${content.repeat(32)}.${intentions}`
  function reconnected(before: Specs, after: Specs): string[] {
    const link = new Link()
    link.change(before)
    link.reconnect(fallback(after))
    return link.settle()
  }

  test('gives a new proxy nothing, until the configuration is complete', () => {
    const link = new Link()
    link.update(fallback(SIDECAR))
    assert.deepEqual(link.settle(), [])
    assert.ok(link.change(SIDECAR).includes('listeners in out'))
  })

  test('updates only the secrets, endpoints and filters of a proxy that reconnects', () => {
    const changed = { secrets: ['leaf@2'], endpoints: ['api@2'], filters: ['rbac@2'] }
    const incomplete = { clusters: ['db'], listeners: ['in@2 filters/rbac'], routes: ['out@2'] }
    const sent = reconnected(SIDECAR, { ...changed, ...incomplete })
    assert.deepEqual(sent.sort(), ['endpoints api', 'filters rbac', 'secrets leaf'])
    assert.deepEqual(reconnected(SIDECAR, { ...SIDECAR, filters: [] }), ['filters -rbac'])
  })

  test('removes a listener only if its intentions may be outdated', () => {
    const sent = (before: string, after: string) => reconnected({ listeners: [before] }, { listeners: [after] }).join()
    assert.equal(sent(tcp('a', 'old'), tcp('b', 'old')), '')
    assert.equal(sent(tcp('a', 'old'), tcp('b', 'new')), 'listeners -in')
    assert.equal(sent(tcp('a', 'old'), 'in filters/rbac'), 'listeners -in')
    assert.equal(sent(`in@${'a'.repeat(32)}`, tcp('b', 'new')), 'listeners -in')
    assert.equal(sent(`in@${'a'.repeat(64)}`, 'in filters/rbac'), 'listeners -in')
    assert.equal(sent(`in@${'a'.repeat(64)}`, 'in'), '')
  })
})

describe('transcripts', () => {
  test('sends nothing before the configuration is known, then clusters before listeners', () => {
    const link = new Link()
    assert.deepEqual(link.settle(), [])
    assert.deepEqual(link.change(SIDECAR), [
      ...['clusters api', 'endpoints api', 'secrets leaf'],
      ...['listeners in out', 'secrets leaf', 'routes out', 'filters rbac'],
    ])
  })

  test('answers a request for all clusters or listeners even if there are none', () => {
    assert.deepEqual(new Link().change({}), ['clusters', 'listeners'])
  })

  test('sends only what has changed', () => {
    const link = configured()
    assert.deepEqual(link.change(SIDECAR), [])
    assert.deepEqual(link.change({ ...SIDECAR, secrets: ['leaf@2'] }), ['secrets leaf'])
  })

  test('sends the children of a changed cluster again', () => {
    const transcript = configured().change({ ...SIDECAR, clusters: ['api@2 endpoints/api'] })
    assert.deepEqual(transcript, ['clusters api', 'endpoints api'])
  })

  test('warms a new cluster, moves the routes, and only then removes the old cluster', () => {
    assert.deepEqual(configured().change(MOVED), ['clusters db', 'endpoints db', 'routes out', 'clusters -api'])
  })

  test('warms new clusters before it changes those that may refer to them', () => {
    const failover = { ...SIDECAR, clusters: ['api@aggregate', 'target endpoints/target'], endpoints: ['target'] }
    assert.deepEqual(configured().change(failover), ['clusters target', 'endpoints target', 'clusters api'])
  })

  test('sends only the differences after a reconnection', () => {
    const link = configured()
    link.reconnect()
    assert.deepEqual(link.settle(), [])
    link.reconnect(resourceSet(MOVED))
    assert.deepEqual(link.settle(), ['clusters db', 'endpoints db', 'routes out', 'clusters -api'])
  })

  test('finds the rejected resource among others, and keeps what its old version needs', () => {
    const link = configured()
    const broken = { ...MOVED, listeners: ['in@2 filters/rbac', 'out@bad >db', 'new >db'], routes: [] }
    link.change(broken)
    assert.deepEqual(link.rejections, [{ type: 'listeners', name: 'out', reason: 'invalid' }])
    assert.deepEqual([...link.envoy.active.listeners.keys()].sort(), ['in', 'new', 'out'])
    assert.deepEqual([...link.envoy.active.clusters.keys()], ['api', 'db'])

    assert.deepEqual(link.change({ ...broken, endpoints: ['db@2'] }), ['endpoints db'])
    assert.deepEqual(link.change({ ...broken, endpoints: ['db@2'], filters: ['rbac@2'] }), [
      'filters rbac',
      'listeners out',
    ])
    link.change(MOVED)
    assert.deepEqual([...link.envoy.active.clusters.keys()], ['db'])
  })
})

describe('requests', () => {
  /** @returns a function that handles a request and returns the responses */
  function open(specs: Specs) {
    const session = new DeltaSession()
    session.update(resourceSet(specs))
    const exchange = (type: ResourceType, fields?: Partial<DeltaRequest>) => {
      session.receive(request(type, fields))
      const responses: string[] = []
      for (let each = session.next(); each !== undefined; each = session.next())
        responses.push(`${each.nonce} ${describeResponse(each)}`)
      return responses
    }
    return { session, exchange }
  }

  test('sends a name that is subscribed again, and reports an unknown one as removed', () => {
    const { exchange } = open({ secrets: ['leaf', 'roots'] })
    assert.deepEqual(exchange('secrets'), [])
    assert.deepEqual(exchange('secrets', { subscribe: ['leaf', 'nope'] }), ['00000001 secrets leaf -nope'])
    assert.deepEqual(exchange('secrets', { subscribe: ['leaf'], nonce: 'stale' }), [])
    assert.deepEqual(exchange('secrets', { nonce: '00000001' }), ['00000002 secrets leaf'])
    assert.deepEqual(exchange('secrets', { nonce: '00000002', subscribe: ['*'] }), ['00000003 secrets roots'])
  })

  test('collapses the changes during an unanswered response, which does not hold back routes', () => {
    const base = { clusters: ['api'], endpoints: ['api'], routes: ['out'] }
    const { session, exchange } = open(base)
    exchange('clusters')
    exchange('clusters', { nonce: '00000001' })
    exchange('endpoints', { subscribe: ['api'] })
    session.update(resourceSet({ ...base, endpoints: ['api@2'] }))
    assert.deepEqual(exchange('routes', { subscribe: ['out'] }), [])
    assert.deepEqual(exchange('endpoints', { nonce: '00000002' }), ['00000003 endpoints api', '00000004 routes out'])
    for (let version = 3; version < 100; version++) {
      session.update(resourceSet({ ...base, endpoints: [`api@${version}`] }))
      assert.equal(session.next(), undefined)
    }
    assert.deepEqual(exchange('endpoints', { nonce: '00000003' }), ['00000005 endpoints api'])
  })

  test('ignores unknown types, and limits the subscribed names', () => {
    const { exchange } = open({})
    assert.deepEqual(exchange('routes', { typeUrl: 'type.googleapis.com/envoy.service.runtime.v3.Runtime' }), [])
    const half = 'x'.repeat(SUBSCRIBED_BYTES_MAX / 2)
    exchange('routes', { subscribe: [`a${half}`] })
    exchange('routes', { subscribe: [`b${half}`], unsubscribe: [`a${half}`] })
    assert.throws(() => exchange('routes', { subscribe: [`c${half}`] }), SubscriptionLimitError)
  })
})

test('under any schedule, Envoy drops no traffic and ends up with every valid resource', async () => {
  const version = fc.constantFrom('1', '1', '1', '2')
  const maybeBad = fc.constantFrom('1', '1', '1', '1', '2', '2', 'bad')
  const listener = fc.record({
    version: maybeBad,
    route: maybeBad,
    rds: fc.boolean(),
    target: fc.nat(2),
    filter: maybeBad,
  })
  const configuration = fc
    .record({
      clusters: fc.uniqueArray(fc.tuple(fc.constantFrom('a', 'b', 'c'), version, version), {
        minLength: 1,
        selector: ([name]) => name,
      }),
      listeners: fc.uniqueArray(fc.tuple(fc.constantFrom('x', 'y', 'z'), listener), { selector: ([name]) => name }),
      leaf: version,
    })
    .map(({ clusters, listeners, leaf }): Required<Specs> => {
      const target = (at: number) => `>${clusters[at % clusters.length]![0]}`
      return {
        secrets: [`leaf@${leaf}`],
        clusters: clusters.map(([name, version]) => `${name}@${version} endpoints/${name} secrets/leaf`),
        endpoints: clusters.map(([name, , version]) => `${name}@${version}`),
        listeners: listeners.map(
          ([name, l]) => `${name}@${l.version} filters/${name} ${l.rds ? `routes/${name}` : target(l.target)}`,
        ),
        filters: listeners.map(([name, l]) => `${name}@${l.filter}`),
        routes: listeners.filter(([, l]) => l.rds).map(([name, l]) => `${name}@${l.route} ${target(l.target)}`),
      }
    })
  const step = fc.constantFrom('send', 'send', 'request', 'request', 'response', 'partial', 'settle')
  const phase = fc.record({
    specs: configuration,
    reconnect: fc.nat(4),
    steps: fc.array(step, { maxLength: 40, size: 'max' }),
  })

  await fc.assert(
    fc.property(fc.array(phase, { minLength: 1, maxLength: 5 }), (phases) => {
      const link = new Link()
      for (const { specs, reconnect, steps } of phases) {
        if (reconnect === 4) link.reconnect(resourceSet(specs))
        else link.update(resourceSet(specs))
        for (const [at, each] of steps.entries()) {
          if (each === 'send') link.send()
          else if (each === 'request') link.deliverRequest()
          else if (each !== 'settle') link.deliverResponse(each === 'partial')
          else if (at < 3) link.settle()
        }
      }
      link.settle()

      const { active, warming } = link.envoy
      const desired = resourceSet(phases.at(-1)!.specs)
      const isValid = (each: unknown) => !(each as ModelResource).invalid
      const has = (type: ResourceType, name: string) => {
        const wanted = desired[type].get(name)!
        if (!isValid(wanted)) return
        assert.equal(active[type].get(name)?.version, wanted.version, `${type}/${name}`)
        for (const child of wanted.children) has(child.type, child.name)
      }
      for (const type of ['clusters', 'listeners'] as const) for (const name of desired[type].keys()) has(type, name)
      assert.deepEqual(
        [...active.listeners.keys()].filter((name) => !desired.listeners.has(name)),
        [],
      )
      if (!RESOURCE_TYPES.every((type) => [...desired[type].values()].every(isValid))) return
      assert.equal(warming.size, 0)
      assert.equal(active.clusters.size, desired.clusters.size)
    }),
    { numRuns: process.env.PROCONSUL_LONG_TESTS ? 20_000 : 200, seed: 1 },
  )
})
