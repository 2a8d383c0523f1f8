/** Which instance gets which of Traefik's labels. test/interop/containers lets Traefik judge the result. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Container } from './container.ts'
import { aContainer, ModelAgent, published, wanted } from './model.testing.ts'
import { DISABLED_TAG, UNROUTED_TAG } from './traefik.ts'

const WEB = { SERVICE_NAME: 'web' }
const RULE = { 'traefik.http.routers.web.rule': 'Host(`web`)' }
const TWO_PORTS = { ports: [published(80, 8080), published(9000, 9001)] }
const asTags = (labels: Container['labels']) => Object.entries(labels).map((pair) => pair.join('='))
const tags = (...[labels, ...rest]: Parameters<typeof wanted>) =>
  wanted({ ...WEB, ...labels }, ...rest).instances.map((instance) => instance.tags)
const server = (name: string, port: number, protocol = 'http') => ({
  [`traefik.${protocol}.services.${name}.loadbalancer.server.port`]: `${port}`,
})

test("Traefik's labels go to one instance, with the published port", () => {
  const labels = {
    ...WEB,
    'traefik.docker.network': 'front',
    'traefik.http.services.web.loadBalancer.server.port': '443',
    'traefik.http.middlewares.zip.compress': 'true',
    'traefik.http.routers.web.middlewares': 'zip@docker, other@docker',
  }
  const { instances } = wanted(labels, { ports: [published(80, 8080), published(443, 8443)] })
  assert.deepEqual(instances[0]!.tags, [UNROUTED_TAG])
  assert.deepEqual(instances[1]!.tags, [
    'traefik.http.middlewares.zip.compress=true',
    'traefik.http.routers.web.middlewares=zip,other@docker',
    'traefik.http.services.web.loadBalancer.server.port=8443',
  ])
  assert.match(wanted(labels).notes[0]!, /withheld, because .*server\.port names a port that is not registered/)
})

test("each of Traefik's routes follows the health of its own port", () => {
  const route = (name: string, port: number) => ({
    [`traefik.http.routers.${name}.service`]: name,
    [`traefik.http.services.${name}.loadbalancer.server.port`]: `${port}`,
  })
  const shared = { 'traefik.enable': 'true', 'traefik.http.middlewares.zip.compress': 'true' }
  const ports = [published(80, 8080), published(81, 8081), published(9000, 9001)]
  const { instances } = wanted({ ...WEB, ...shared, ...route('main', 80), ...route('admin', 9000) }, { ports })
  const tagsOf = (name: string, port: number) =>
    Object.entries({ ...shared, ...route(name, port) }).map((pair) => pair.join('='))
  assert.deepEqual(
    instances.map(({ tags }) => tags),
    [tagsOf('main', 8080), [UNROUTED_TAG], tagsOf('admin', 9001)],
  )
})

test("replicas do not differ in Traefik's health check", () => {
  const check = 'traefik.http.services.web.loadbalancer.healthcheck'
  const withPort = (port: string, naming = {}) =>
    wanted({ ...WEB, [`${check}.path`]: '/', [`${check}.port`]: port }, {}, naming)
  assert.deepEqual(withPort('80').instances[0]!.tags, [`${check}.path=/`])
  assert.deepEqual([withPort('81').instances[0]!.tags, withPort('81').notes.length], [[], 1])
  const asItself = (...ports: Container['ports']) =>
    tags({ [`${check}.port`]: '81' }, { ports: [published(80, 80), ...ports] })[0]
  assert.deepEqual([asItself(published(81, 81)), asItself(published(81, 8081))], [[`${check}.port=81`], []])
  assert.deepEqual(withPort('81', { internal: true }).instances[0]!.tags, [`${check}.path=/`, `${check}.port=81`])
})

test('a container opts out with all of its ports', () => {
  for (const value of ['false', 'False', '0'])
    assert.deepEqual(tags({ 'traefik.enable': value }, TWO_PORTS), [[DISABLED_TAG], [DISABLED_TAG]])
  const labels = { 'traefik.enable': 'false', SERVICE_9000_TAGS: 'a,traefik.enable=true' }
  assert.deepEqual(tags(labels, TWO_PORTS), [[DISABLED_TAG], ['a', DISABLED_TAG]])
})

test('a container opts in with the tag that Traefik looks for, and only for one port', () => {
  assert.deepEqual(tags({ 'traefik.Enable': '1' }, TWO_PORTS), [['traefik.enable=true'], [UNROUTED_TAG]])
  assert.deepEqual(tags({ ...RULE, SERVICE_9000_TAGS: 'traefik.enable=true' }, TWO_PORTS)[1], ['traefik.enable=true'])
  assert.deepEqual(tags({}, TWO_PORTS), [[], []])
})

test('a replica without routes does not disable its service', () => {
  const agent = new ModelAgent()
  agent.sync([
    aContainer('routed', { ...WEB, ...RULE }),
    aContainer('out', { ...WEB, 'traefik.enable': 'false' }),
    aContainer('db', { SERVICE_NAME: 'db', 'traefik.enable': 'false' }),
  ])
  assert.deepEqual(
    ['out', 'db'].map((name) => agent.services.get(`h:${name}:80`)!.Tags),
    [[UNROUTED_TAG], [DISABLED_TAG]],
  )
  // Their replicas may be on other hosts.
  for (const labels of [{ 'traefik.enable': 'false' }, { 'traefik.enable': 'yes' }, server('web', 81)])
    assert.deepEqual(tags({ ...RULE, ...labels }), [[UNROUTED_TAG]])
})

test('a route without a port leads to the lowest port, or nowhere', () => {
  const ports = [{ ...published(80, 0), bindings: [] }, published(9000, 9001)]
  const { instances, notes } = wanted({ ...WEB, ...RULE }, { ports })
  assert.deepEqual(instances[0]!.tags, [UNROUTED_TAG])
  assert.match(notes[0]!, /withheld, because they lead to its lowest port, 80, which is not registered/)
  assert.deepEqual(tags({ ...RULE, SERVICE_80_IGNORE: 'true' }, { ports }), [asTags(RULE)])
  const tagged = { 'traefik.docker.network': 'front', SERVICE_TAGS: asTags(RULE).join() }
  assert.deepEqual(tags(tagged, { ports }), [asTags(RULE)])
  const foreign = { ...RULE, 'traefik.http.routers.web.service': 'api@internal' }
  assert.deepEqual(tags(foreign, { ports }), [asTags(foreign)])
})

test('each protocol has its own default port', () => {
  const udp = { 'traefik.udp.routers.dns.entrypoints': 'dns' }
  const ports = [published(22, 2222), { ...published(53, 5353), protocol: 'udp' as const }, published(80, 8080)]
  const tcp = { 'traefik.tcp.routers.ssh.rule': 'HostSNI(`*`)' }
  assert.deepEqual(tags({ ...RULE, ...server('web', 80), ...tcp, ...udp }, { ports }), [
    asTags(tcp),
    ['udp', ...asTags(udp)],
    asTags({ ...RULE, ...server('web', 8080) }),
  ])
})

test('a router that names none of several services is left out', () => {
  const admin = { 'traefik.http.routers.admin.service': 'admin' }
  const { instances, notes } = wanted(
    { ...WEB, ...RULE, ...admin, ...server('admin', 9000), ...server('a', 80) },
    TWO_PORTS,
  )
  assert.deepEqual(instances[1]!.tags, asTags({ ...admin, ...server('a', 8080), ...server('admin', 9001) }))
  assert.match(notes[0]!, /the router web is left out/)
})

test("Traefik's label chooses among a container's own addresses", () => {
  const fields = { addresses: { back: '10.1.0.2', front: '10.2.0.2' }, networkMode: 'back' }
  const choice = (network: string, naming: object, labels = {}) => {
    const { instances, notes } = wanted({ ...WEB, 'traefik.docker.network': network, ...labels }, fields, naming)
    return [instances[0]!.endpoint.host, ...notes].join(' ')
  }
  assert.equal(choice('front', { internal: true }), '10.2.0.2')
  assert.equal(choice('front', {}), '10.0.0.1')
  assert.equal(choice('front', { internal: true }, { 'traefik.enable': 'false' }), '10.1.0.2')
  assert.match(choice('other', { internal: true }), /^10.1.0.2 .* is ignored, because it has no address on "other"/)
  assert.match(choice('front', { internal: true, network: 'back' }), /^10.1.0.2 .* -network names another/)
})

test('a middleware without users is withheld', () => {
  const { instances, notes } = wanted({ ...WEB, ...RULE, 'traefik.http.middlewares.a.basicAuth.users': '' })
  assert.deepEqual(instances[0]!.tags, [UNROUTED_TAG])
  assert.match(notes[0]!, /withheld, because .*basicAuth\.users is empty/)
})
