import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { setImmediate as settle } from 'node:timers/promises'
import { type LogRecord, makeLog } from '../../../base/logging/log.ts'
import { NO_METRICS } from '../../../base/metrics/metrics.ts'
import { seededRandom } from '../../../base/random.ts'
import { withScheduler } from '../../../host/scheduler.ts'
import { DOWN_ACCESSOR } from '../../../model/acl/acl.ts'
import type { NodeService } from '../../../model/catalog/catalog.ts'
import { TYPE_URLS } from '../../../model/envoy/discovery.ts'
import { RESOURCE_TYPES, type ResourceSet, type ResourceType } from '../../../model/envoy/resources.ts'
import { findMessage } from '../../../model/envoy/schema.ts'
import type { DeltaDiscoveryRequest, Node } from '../../../model/envoy/types.ts'
import { ConsulError } from '../../../model/errors.ts'
import { Encoder } from '../../../wire/envoy/encoder.ts'
import { GRPC, type GrpcError } from '../../../wire/grpc/frames.ts'
import { Writer } from '../../../wire/protobuf/writer.ts'
import { RevocableToken } from '../../acl/resolved-token.ts'
import type { ProxyListener, ProxyRequest } from '../proxycfg/proxy-watch.ts'
import { drainsPerSecond, StreamLimiter, streamsMax } from './capacity.ts'
import { makeXdsServer } from './server.ts'
import { ONE_STEP_CLUSTERS_MAX, UNREGISTERED_MS_MAX } from './stream.ts'

const EMPTY = Object.fromEntries(RESOURCE_TYPES.map((type) => [type, new Map()])) as unknown as ResourceSet
const IN_CATALOG: Node = { metadata: { node_name: 'pod' } }

const sidecarOf = (DestinationServiceName: string, CreateIndex = 1) =>
  ({ Kind: 'connect-proxy', CreateIndex, Proxy: { DestinationServiceName } }) as NodeService

/** One resource, named `a`. */
const withVersion = (type: ResourceType, version: number): ResourceSet => ({
  ...EMPTY,
  [type]: new Map([['a', { name: 'a', version: String(version), bytes: Buffer.from(`<${version}>`), children: [] }]]),
})

/** A token that may write these services. */
const tokenFor = (services: string[], accessor = 'accessor') =>
  new RevocableToken(
    {
      all: false,
      accessor,
      allowed: (_, access, name) => (access === 'write-any' ? services.length > 0 : services.includes(name)),
    },
    undefined,
  )

/** A server on a manual clock. The test plays the proxies, their watches and the token resolver. */
function setUp({ isServer = true, updatesPerSecond = 0 } = {}) {
  let now = 0
  const timers = new Set<{ at: number; run(): void }>()
  const gauges = new Map<string, () => number>()
  const host = withScheduler({
    now: () => now,
    soon: (run: () => void) => void setImmediate(run),
    random: seededRandom(1),
    metrics: { ...NO_METRICS, gauge: (name: string, read: () => number) => void gauges.set(name, read) },
    wake(at: number, run: () => void) {
      const timer = { at, run }
      timers.add(timer)
      return () => void timers.delete(timer)
    },
  })
  const records: LogRecord[] = []
  const log = makeLog(
    'test',
    (record) => records.push(record),
    () => 'warn',
  )
  let token: RevocableToken | Error = tokenFor(['web'])
  const watches = new Map<ProxyListener, ProxyRequest>()
  const cluster = { proxies: 0, index: 1, servers: 1 }
  const size = {
    proxies: async () => ({ count: cluster.proxies, index: cluster.index }),
    servers: () => cluster.servers,
  }
  const server = makeXdsServer({
    host,
    log,
    nodeName: 'agent',
    isLocal: (id) => id === 'local',
    updatesPerSecond: () => updatesPerSecond,
    limiter: isServer ? new StreamLimiter(host, size, log) : undefined,
    resolveToken: () => (token instanceof Error ? Promise.reject(token) : token),
    configs: {
      watch(request, listener) {
        watches.set(listener, request)
        return () => void watches.delete(listener)
      },
    },
  })

  async function connect(node: Node = {}, type: ResourceType = 'clusters') {
    const proxy = {
      /** The versions in each response. */
      received: [] as string[],
      reads: true,
      status: undefined as GrpcError | undefined,
      /** Its most recent watch. */
      watch: undefined as unknown as ProxyListener,
      request(fields: DeltaDiscoveryRequest) {
        const writer = new Writer()
        const message = findMessage('envoy.service.discovery.v3.DeltaDiscoveryRequest')!
        new Encoder(writer).message(message, { type_url: TYPE_URLS[type], ...fields })
        stream.message(writer.take())
      },
      ack: (fields: DeltaDiscoveryRequest = {}) =>
        proxy.request({ response_nonce: proxy.received.length.toString(16).padStart(8, '0'), ...fields }),
    }
    const stream = server.open({
      path: '',
      metadata: {},
      token: 'secret',
      remoteAddress: '127.0.0.1:1',
      cancel() {},
      setPaused() {},
      setMessageBytesMax() {},
      send(message) {
        proxy.received.push(/<(\d+)>/.exec(Buffer.from(message as Uint8Array).toString())?.[1] ?? '')
        return proxy.reads
      },
      end(error) {
        proxy.status = error
        stream.close()
      },
    })
    proxy.request({ node: { id: 'web-proxy', ...node }, resource_names_subscribe: type === 'clusters' ? [] : ['a'] })
    await settle()
    proxy.watch = [...watches.keys()].at(-1)!
    return Object.assign(proxy, { stream })
  }

  return {
    connect,
    watches,
    records,
    cluster,
    timers,
    gauge: (name: string) => gauges.get(`xds.server.${name}`)!(),
    async configured(node?: Node, type: ResourceType = 'clusters', service = sidecarOf('web')) {
      const proxy = await connect(node, type)
      proxy.watch.registration(service)
      if (proxy.status === undefined) proxy.watch.resources(withVersion(type, 1))
      proxy.ack()
      return proxy
    },
    setToken(next: RevocableToken | Error) {
      const before = token
      token = next
      if (before instanceof RevocableToken) before.revoke()
    },
    async advance(ms: number) {
      await settle()
      now += ms
      for (const timer of [...timers]) if (timer.at <= now && timers.delete(timer)) timer.run()
      await settle()
    },
  }
}

test('an update of many clusters is compared and sent in separate steps', async () => {
  const proxy = await setUp().configured()
  const cluster = withVersion('clusters', 2).clusters.get('a')!
  const names = Array.from({ length: ONE_STEP_CLUSTERS_MAX + 1 }, (_, n) => `c${n}`)
  proxy.watch.resources({ ...EMPTY, clusters: new Map(names.map((name) => [name, { ...cluster, name }])) })
  assert.deepEqual(proxy.received, ['1'])
  await settle()
  assert.deepEqual(proxy.received, ['1', '2'])
})

describe('authorization', () => {
  test('an unknown token, or one that may write no service, starts no watch', async () => {
    const { connect, setToken, watches, gauge } = setUp()
    setToken(new ConsulError('acl-not-found'))
    const { status } = await connect()
    assert.deepEqual([status?.status, status?.message], [GRPC.unauthenticated, 'unauthenticated: ACL not found'])
    setToken(tokenFor([]))
    assert.equal((await connect()).status?.status, GRPC.permissionDenied)
    assert.deepEqual([watches.size, gauge('streams')], [0, 0])
  })

  test('the token needs service:write on the destination, also after the registration has changed', async () => {
    const { configured, watches } = setUp()
    const other = await configured({}, 'clusters', sidecarOf('db'))
    assert.match(other.status!.message, /lacks permission 'service:write' on "db"/)
    assert.deepEqual(other.received, [])
    const proxy = await configured()
    assert.deepEqual(proxy.received, ['1'])
    proxy.watch.registration({ Kind: 'mesh-gateway', Service: 'gateway' } as NodeService)
    assert.deepEqual([proxy.status?.status, watches.size], [GRPC.permissionDenied, 0])
  })

  test('nothing is sent from the moment that the token changes, and a lost permission ends the stream', async () => {
    const { configured, setToken, watches } = setUp()
    const proxy = await configured()
    setToken(tokenFor(['db']))
    proxy.watch.resources(withVersion('clusters', 2))
    await settle()
    assert.deepEqual([proxy.received, proxy.status?.status, watches.size], [['1'], GRPC.permissionDenied, 0])
  })

  test('a stream waits while its token cannot be resolved', async () => {
    for (const outage of [new ConsulError('no-leader'), tokenFor([], DOWN_ACCESSOR)]) {
      const { configured, setToken, advance, records } = setUp()
      const proxy = await configured()
      setToken(outage)
      proxy.watch.resources(withVersion('clusters', 2))
      for (let i = 0; i < 3; i++) await advance(5_000)
      assert.deepEqual([proxy.received, proxy.status, records.length], [['1'], undefined, 1])
      setToken(tokenFor(['web']))
      await advance(5_000)
      assert.deepEqual(proxy.received, ['1', '2'])
    }
  })
})

describe('proxies', () => {
  test('refuses invalid requests and an Envoy that is too old', async () => {
    const { connect } = setUp()
    const envoy = (minor_number: number): Node => ({
      user_agent_name: 'envoy',
      user_agent_build_version: { version: { major_number: 1, minor_number } },
    })
    assert.match((await connect(envoy(22))).status!.message, /^Envoy 1.22.0 is too old/)
    assert.match((await connect({ id: '' })).status!.message, /^node.id is required/)
    const [oldest, future] = [await connect(envoy(23)), await connect(envoy(100))]
    assert.deepEqual([oldest.status, future.status], [undefined, undefined])
    oldest.request({ type_url: '' })
    future.stream.message(Uint8Array.of(0xff))
    assert.deepEqual([oldest.status?.status, future.status?.status], [GRPC.invalidArgument, GRPC.invalidArgument])
  })

  test('node_name selects the catalog, on servers only', async () => {
    const [server, client] = [setUp(), setUp({ isServer: false })]
    const ownNode = { metadata: { node_name: 'agent' } }
    for (const node of [{}, { ...ownNode, id: 'local' }, ownNode, IN_CATALOG]) await server.connect(node)
    assert.deepEqual(
      [...server.watches.values()].map(({ nodeName }) => nodeName),
      ['', '', 'agent', 'pod'],
    )
    assert.equal((await client.connect(ownNode)).status, undefined)
    assert.equal((await client.connect(IN_CATALOG)).status?.status, GRPC.failedPrecondition)
  })

  test('a local proxy waits for its registration indefinitely, a catalog proxy for a while', async () => {
    const { configured, advance } = setUp()
    const proxies = [await configured(), await configured(IN_CATALOG), await configured(IN_CATALOG)]
    for (const { watch } of proxies) watch.registration(undefined)
    proxies[1]!.watch.registration(sidecarOf('web'))
    await advance(UNREGISTERED_MS_MAX)
    assert.deepEqual(
      proxies.map(({ status }) => status?.status),
      [undefined, undefined, GRPC.notFound],
    )
  })

  test('a proxy that does not read is sent nothing more, and then only the latest state', async () => {
    const proxy = await setUp().configured()
    proxy.reads = false
    for (let version = 2; version <= 50; version++) {
      proxy.watch.resources(withVersion('clusters', version))
      proxy.ack()
    }
    assert.deepEqual(proxy.received, ['1', '2'])
    proxy.stream.drain()
    assert.deepEqual(proxy.received, ['1', '2', '50'])
  })

  test('a rejection is logged with proxy, resource and reason, but without private keys', async () => {
    const { configured, records } = setUp()
    const proxy = await configured()
    proxy.watch.resources(withVersion('clusters', 2))
    proxy.ack({ error_detail: { message: 'key: "-----BEGIN EC PRIVATE KEY-----\\nMHc+/="\n: invalid' } })
    assert.deepEqual(
      records.map(({ fields }) => fields),
      [
        {
          service_id: 'web-proxy',
          client: '127.0.0.1:1',
          type: TYPE_URLS.clusters,
          resource: 'a',
          error: 'key: "-----BEGIN EC PRIVATE KEY-----[redacted]" : invalid',
        },
      ],
    )
  })

  test('xds.update_max_per_second delays updates of endpoints, but no others', async () => {
    const { configured, advance } = setUp({ updatesPerSecond: 1 })
    const [busy, other] = [await configured({}, 'endpoints'), await configured({}, 'filters')]
    for (let version = 2; version <= 20; version++) {
      busy.watch.resources(withVersion('endpoints', version))
      busy.ack()
    }
    other.watch.resources(withVersion('filters', 2))
    assert.deepEqual([busy.received.at(-1), other.received.at(-1)], ['11', '2'])
    await advance(1_000)
    assert.deepEqual(busy.received.slice(-2), ['11', '20'])
  })
})

describe('balancing', () => {
  test("uses Consul's formulas", () => {
    assert.deepEqual([streamsMax(1_000, 3), streamsMax(10, 1), streamsMax(1, 5)], [367, 11, 1])
    assert.deepEqual([0, 767, 768, 2_815, 2_816, 99_999].map(drainsPerSecond), [1, 1, 2, 9, 10, 10])
  })

  test('a server drains its excess gradually, and refuses more until another server is lost', async () => {
    const { configured, cluster, advance, gauge, timers } = setUp()
    Object.assign(cluster, { proxies: 6, servers: 1 })
    const proxies = [await configured()]
    for (let i = 0; i < 6; i++) proxies.push(await configured(IN_CATALOG))
    const drained = () => proxies.filter(({ status }) => status?.status === GRPC.resourceExhausted).length
    cluster.servers = 3
    const counts: number[] = []
    for (let second = 0; second < 4; second++) counts.push(await advance(1_000).then(drained))
    assert.deepEqual([counts, proxies[0]!.status, gauge('idealStreamsMax')], [[1, 2, 3, 3], undefined, 3])

    const refused = await configured(IN_CATALOG)
    assert.deepEqual([refused.status?.status, refused.received], [GRPC.resourceExhausted, []])
    const registeredLater = await configured(IN_CATALOG, 'clusters', sidecarOf('web', 2))
    cluster.servers = 2
    await advance(1_000)
    proxies.push(registeredLater, await configured(IN_CATALOG))
    assert.equal(drained(), 3)

    for (const { status, stream } of proxies) if (status === undefined) stream.close()
    assert.deepEqual([gauge('streams'), timers.size], [0, 0])
  })
})
