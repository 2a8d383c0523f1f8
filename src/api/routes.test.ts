/**
 * Checks the client against the route table: every method of every route must be requested by some client method. A new
 * route needs a typed client method, and a new client method needs an entry in CALLS.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { FEATURE_HEADER, FEATURES } from '../model/features.ts'
import { operationsOf } from '../serve/http/framework/endpoint.ts'
import { makeRouter } from '../serve/http/framework/router.ts'
import { PARAMETERS } from '../serve/http/openapi/components/parameters.ts'
import { ROUTES } from '../serve/http/routes.ts'
import { type ApiRequest, type Consul, connect } from './index.ts'

/** These are built on the other methods. */
const COMPOSED = [
  'watch',
  'hold',
  'lock',
  'semaphore',
  'announce',
  'discover',
  'watchPrefix',
  'watchKey',
  'watchLeader',
  'elect',
]

/** For each client method, one call, or several if it can request different routes or HTTP methods. */
const CALLS: Record<string, (consul: Consul) => Promise<unknown> | Promise<unknown>[]> = {
  'kv.getText': ({ kv }) => kv.getText('k'),
  'kv.getJson': ({ kv }) => kv.getJson('k'),
  'kv.putJson': ({ kv }) => kv.putJson('k', {}),
  'acl.bootstrap': ({ acl }) => acl.bootstrap(),
  'acl.replication': ({ acl }) => acl.replication(),
  'acl.login': ({ acl }) => acl.login({ AuthMethod: 'm', BearerToken: 't' }),
  'acl.logout': ({ acl }) => acl.logout(),
  'acl.oidcMethods': ({ acl }) => acl.oidcMethods(),
  'acl.oidcAuthUrl': ({ acl }) => acl.oidcAuthUrl({ AuthMethod: 'm', RedirectURI: 'http://localhost:8550' }),
  'acl.oidcCallback': ({ acl }) => acl.oidcCallback({ AuthMethod: 'm', State: 's', Code: 'c' }),
  'acl.tokens.create': ({ acl }) => acl.tokens.create({ Policies: [{ Name: 'p' }] }),
  'acl.tokens.read': ({ acl }) => acl.tokens.read('a'),
  'acl.tokens.readExpanded': ({ acl }) => acl.tokens.readExpanded('a'),
  'acl.tokens.update': ({ acl }) => acl.tokens.update('a', { Description: 'd' }),
  'acl.tokens.delete': ({ acl }) => acl.tokens.delete('a'),
  'acl.tokens.list': ({ acl }) => acl.tokens.list({ policy: 'p', role: 'r', authMethod: 'm', service: 's' }),
  'acl.tokens.self': ({ acl }) => acl.tokens.self(),
  'acl.tokens.rotate': ({ acl }) => acl.tokens.rotate('a', '24h'),
  'acl.tokens.clone': ({ acl }) => acl.tokens.clone('a', { Description: 'd' }),
  'acl.policies.create': ({ acl }) => acl.policies.create({ Name: 'p' }),
  'acl.policies.read': ({ acl }) => acl.policies.read('p'),
  'acl.policies.readByName': ({ acl }) => acl.policies.readByName('p'),
  'acl.policies.update': ({ acl }) => acl.policies.update('p', { Name: 'p' }, { cas: 1 }),
  'acl.policies.delete': ({ acl }) => acl.policies.delete('p'),
  'acl.policies.list': ({ acl }) => acl.policies.list(),
  'acl.roles.create': ({ acl }) => acl.roles.create({ Name: 'r' }),
  'acl.roles.read': ({ acl }) => acl.roles.read('r'),
  'acl.roles.readByName': ({ acl }) => acl.roles.readByName('r'),
  'acl.roles.update': ({ acl }) => acl.roles.update('r', { Name: 'r' }),
  'acl.roles.delete': ({ acl }) => acl.roles.delete('r', { cas: 1 }),
  'acl.roles.list': ({ acl }) => acl.roles.list({ policy: 'p' }),
  'acl.templatedPolicies.list': ({ acl }) => acl.templatedPolicies.list(),
  'acl.templatedPolicies.read': ({ acl }) => acl.templatedPolicies.read('builtin/dns'),
  'acl.templatedPolicies.preview': ({ acl }) => acl.templatedPolicies.preview('builtin/node', { Name: 'n' }),
  'acl.bindingRules.create': ({ acl }) => acl.bindingRules.create({ AuthMethod: 'm' }),
  'acl.bindingRules.read': ({ acl }) => acl.bindingRules.read('b'),
  'acl.bindingRules.update': ({ acl }) => acl.bindingRules.update('b', { AuthMethod: 'm' }),
  'acl.bindingRules.delete': ({ acl }) => acl.bindingRules.delete('b'),
  'acl.bindingRules.list': ({ acl }) => acl.bindingRules.list({ authMethod: 'm' }),
  'acl.authMethods.create': ({ acl }) => acl.authMethods.create({ Name: 'm', Type: 'jwt' }, { cas: 0 }),
  'acl.authMethods.read': ({ acl }) => acl.authMethods.read('m'),
  'acl.authMethods.update': ({ acl }) => acl.authMethods.update('m', { Name: 'm', Type: 'jwt' }),
  'acl.authMethods.delete': ({ acl }) => acl.authMethods.delete('m'),
  'acl.authMethods.list': ({ acl }) => acl.authMethods.list(),
  'acl.translateRules': ({ acl }) => acl.translateRules('key "" { policy = "read" }'),
  'acl.translateTokenRules': ({ acl }) => acl.translateTokenRules('a'),
  'acl.authorize': ({ acl }) => acl.authorize([{ Resource: 'key', Segment: 'a', Access: 'read' }]),
  'acl.explain': ({ acl }) => acl.explain({ Resource: 'key', Segment: 'a', Access: 'read' }, { accessor: 'a' }),
  'acl.legacy.create': ({ acl }) => acl.legacy.create({ Name: 'n' }),
  'acl.legacy.update': ({ acl }) => acl.legacy.update({ ID: 'i' }),
  'acl.legacy.destroy': ({ acl }) => acl.legacy.destroy('i'),
  'acl.legacy.info': ({ acl }) => acl.legacy.info('i'),
  'acl.legacy.clone': ({ acl }) => acl.legacy.clone('i'),
  'acl.legacy.list': ({ acl }) => acl.legacy.list(),

  'agent.self': ({ agent }) => agent.self(),
  'agent.members': ({ agent }) => agent.members({ wan: true, segment: 's' }),
  'agent.services': ({ agent }) => agent.services(),
  'agent.service': ({ agent }) => agent.service('s', { hash: 'h' }),
  'agent.health': ({ agent }) => [agent.health({ id: 's' }), agent.health({ name: 's' })],
  'agent.host': ({ agent }) => agent.host(),
  'agent.metrics': ({ agent }) => agent.metrics(),
  'agent.metricsStream': ({ agent }) => agent.metricsStream(),
  'agent.certificates': ({ agent }) => agent.certificates(),
  'agent.diagnostics': ({ agent }) => agent.diagnostics({ brief: true }),
  'agent.explainDns': ({ agent }) => agent.explainDns('web.service', { type: 'SRV', relative: true, limit: 5 }),
  'acl.denials': ({ acl }) => acl.denials({ accessor: 'a' }),
  'agent.denials': ({ agent }) => agent.denials({ accessor: 'a' }),
  'agent.top': ({ agent }) => agent.top({ groupBy: ['method'], sort: 'bytes', limit: 5 }),
  'agent.version': ({ agent }) => agent.version(),
  'agent.prometheus': ({ agent }) => agent.prometheus(),
  'agent.checks': ({ agent }) => agent.checks(),
  'agent.conditionalTags': ({ agent }) => agent.conditionalTags(),
  'agent.registerService': ({ agent }) => agent.registerService({ Name: 's' }),
  'agent.deregisterService': ({ agent }) => agent.deregisterService('s'),
  'agent.registerCheck': ({ agent }) => agent.registerCheck({ Name: 'c', TTL: '1s' }),
  'agent.deregisterCheck': ({ agent }) => agent.deregisterCheck('c'),
  'agent.updateCheck': ({ agent }) => agent.updateCheck('c', 'passing'),
  'agent.passCheck': ({ agent }) => agent.passCheck('c', 'n'),
  'agent.warnCheck': ({ agent }) => agent.warnCheck('c', 'n'),
  'agent.failCheck': ({ agent }) => agent.failCheck('c', 'n'),
  'agent.join': ({ agent }) => agent.join('10.0.0.1', { wan: true }),
  'agent.forceLeave': ({ agent }) => agent.forceLeave('n', { prune: true }),
  'agent.maintain': ({ agent }) => [
    agent.maintain({ enable: true, reason: 'r' }),
    agent.maintain({ enable: false, service: 's' }),
  ],
  'agent.monitor': ({ agent }) => agent.monitor({ level: 'debug', json: true }),
  'agent.profile': ({ agent }) => [
    agent.profile('profile', { seconds: 1 }),
    agent.profile('trace', { seconds: 1 }),
    agent.profile('heap'),
  ],
  'agent.profileText': ({ agent }) => agent.profileText('goroutine', { full: true }),
  'agent.profiles': ({ agent }) => agent.profiles(),
  'agent.commandLine': ({ agent }) => agent.commandLine(),
  'agent.symbols': ({ agent }) => agent.symbols([1n]),
  'agent.setToken': ({ agent }) => agent.setToken('default', 't'),
  'agent.reload': ({ agent }) => agent.reload(),
  'agent.restart': ({ agent }) => agent.restart(),
  'agent.restartStatus': ({ agent }) => agent.restartStatus(),
  'agent.leave': ({ agent }) => agent.leave(),

  'catalog.datacenters': ({ catalog }) => catalog.datacenters(),
  'catalog.nodes': ({ catalog }) => catalog.nodes({ near: '_agent', nodeMeta: { a: 'b' }, filter: 'Node == n' }),
  'catalog.services': ({ catalog }) => catalog.services({ cached: true }),
  'catalog.service': ({ catalog }) => catalog.service('s', { tags: ['t'] }),
  'catalog.connect': ({ catalog }) => catalog.connect('s', { tags: ['t'] }),
  'catalog.gatewayServices': ({ catalog }) => catalog.gatewayServices('g'),
  'catalog.node': ({ catalog }) => catalog.node('n'),
  'catalog.nodeServices': ({ catalog }) => catalog.nodeServices('n'),
  'catalog.register': ({ catalog }) => catalog.register({ Node: 'n', Address: '10.0.0.1' }),
  'catalog.deregister': ({ catalog }) => catalog.deregister({ Node: 'n' }),
  'catalog.renew': ({ catalog }) => catalog.renew('n', 'c', { status: 'warning', note: 'n' }),
  'history.list': ({ history }) =>
    history.list({
      service: 's',
      serviceId: 'i',
      node: 'n',
      peer: 'p',
      since: '1h',
      until: '1m',
      after: '1',
      before: '9',
      limit: 1,
    }),
  'callers.list': ({ callers }) => callers.list({ service: 's', key: 'k', accessor: 'a' }),
  'callers.tokensNotSeen': ({ callers }) => callers.tokensNotSeen('90d'),
  'history.status': ({ history }) => history.status(),
  'history.testNotification': ({ history }) => history.testNotification('ops'),
  'drains.start': ({ drains }) => drains.start({ Node: 'n', Reason: 'r' }),
  'drains.list': ({ drains }) => drains.list({ node: 'n', service: 's' }),
  'drains.stop': ({ drains }) => drains.stop('d'),
  'failover.list': ({ failover }) => failover.list({ service: 's' }),
  'failover.set': ({ failover }) => failover.set({ Service: 's', Datacenters: ['dc2'], Tags: ['t'] }),
  'failover.delete': ({ failover }) => failover.delete('s'),
  'catalog.monitors': ({ catalog }) => [
    catalog.monitors({ service: 's' }),
    catalog.monitors({ node: 'n', serviceId: 's' }),
  ],

  'config.get': ({ config }) => config.get('service-defaults', 's'),
  'config.list': ({ config }) => config.list('service-defaults'),
  'config.set': ({ config }) => config.set({ Kind: 'service-defaults', Name: 's' }, { cas: 1 }),
  'config.delete': ({ config }) => config.delete('service-defaults', 's'),

  followMany: (consul) => consul.followMany(['/v1/catalog/nodes'], { after: '1' })[Symbol.asyncIterator]().next(),

  'connect.roots': ({ connect: mesh }) => mesh.roots(),
  'connect.configuration': ({ connect: mesh }) => mesh.configuration(),
  'connect.setConfiguration': ({ connect: mesh }) => mesh.setConfiguration({ Provider: 'consul', Config: {} }),
  'connect.agentRoots': ({ connect: mesh }) => mesh.agentRoots(),
  'connect.leaf': ({ connect: mesh }) => mesh.leaf('s', { index: 3 }),
  'connect.authorize': ({ connect: mesh }) =>
    mesh.authorize({ Target: 's', ClientCertURI: 'spiffe://x', ClientCertSerial: '1' }),

  'coordinate.datacenters': ({ coordinate }) => coordinate.datacenters(),
  'coordinate.nodes': ({ coordinate }) => coordinate.nodes(),
  'coordinate.node': ({ coordinate }) => coordinate.node('n'),
  'coordinate.update': ({ coordinate }) =>
    coordinate.update({ Node: 'n', Coord: { Vec: [0, 0, 0, 0, 0, 0, 0, 0], Error: 1, Adjustment: 0, Height: 1e-5 } }),

  'discoveryChain.get': ({ discoveryChain }) => [
    discoveryChain.get('s', { compileDatacenter: 'dc2' }),
    discoveryChain.get('s', { overrides: { OverrideProtocol: 'http' } }),
  ],
  'event.fire': ({ event }) => event.fire({ name: 'e', node: 'n', service: 's', tag: 't' }),
  'event.list': ({ event }) => event.list({ name: 'e' }),
  'federation.list': ({ federation }) => federation.list(),
  'federation.get': ({ federation }) => federation.get('dc1'),
  'federation.meshGateways': ({ federation }) => federation.meshGateways(),

  'health.service': ({ health }) => health.service('s', { passing: true, tags: ['t'] }),
  'health.connect': ({ health }) => health.connect('s', { passing: true, tags: ['t'] }),
  'health.ingress': ({ health }) => health.ingress('s', { passing: true }),
  'health.node': ({ health }) => health.node('n'),
  'health.checks': ({ health }) => health.checks('s'),
  'health.state': ({ health }) => health.state('any'),

  'intention.list': ({ intention }) => intention.list(),
  'intention.get': ({ intention }) => intention.get('i'),
  'intention.create': ({ intention }) => intention.create({ SourceName: 'a', DestinationName: 'b', Action: 'allow' }),
  'intention.update': ({ intention }) =>
    intention.update('i', { SourceName: 'a', DestinationName: 'b', Action: 'deny' }),
  'intention.delete': ({ intention }) => intention.delete('i'),
  'intention.getExact': ({ intention }) => intention.getExact('a', 'b'),
  'intention.upsert': ({ intention }) => intention.upsert('a', 'b', { Action: 'deny' }),
  'intention.deleteExact': ({ intention }) => intention.deleteExact('a', 'b'),
  'intention.match': ({ intention }) => intention.match('source', 'a'),
  'intention.check': ({ intention }) => intention.check('a', 'b'),

  'keyring.list': ({ keyring }) => keyring.list({ relayFactor: 2, localOnly: true }),
  'keyring.install': ({ keyring }) => keyring.install('k'),
  'keyring.use': ({ keyring }) => keyring.use('k'),
  'keyring.remove': ({ keyring }) => keyring.remove('k'),

  'kv.get': ({ kv }) => kv.get('k', { at: 1 }),
  'kv.list': ({ kv }) => kv.list('k'),
  'kv.keys': ({ kv }) => kv.keys('k', { separator: '/' }),
  'kv.page': ({ kv }) => kv.page('k', { pageSize: 1, after: 'a' }),
  'kv.keysPage': ({ kv }) => kv.keysPage('k', { pageSize: 1, separator: '/' }),
  'kv.count': ({ kv }) => kv.count('k', { separator: '/' }),
  'kv.scan': ({ kv }) => kv.scan('k')[Symbol.asyncIterator]().next(),
  'kv.deleted': ({ kv }) => kv.deleted('k/', { limit: 1 }),
  'kv.history': ({ kv }) => kv.history('k', { limit: 1, before: 9 }),
  'kv.restore': ({ kv }) => kv.restore('k', { at: new Date(0), recurse: true, dryRun: true }),
  'kv.purge': ({ kv }) => kv.purge('k', { recurse: true }),
  'kvReplication.list': ({ kvReplication }) => kvReplication.list(),
  'kvReplication.set': ({ kvReplication }) => kvReplication.set('k/'),
  'kvReplication.delete': ({ kvReplication }) => kvReplication.delete('k/'),
  'kv.retention.list': ({ kv }) => kv.retention.list(),
  'kv.retention.set': ({ kv }) => kv.retention.set('k', { versions: 2, ageMs: 1, bytes: 1 }),
  'kv.retention.delete': ({ kv }) => kv.retention.delete('k'),
  'kv.position': ({ kv }) => kv.position('k'),
  'kv.changes': ({ kv }) => {
    const retried = new AbortController()
    const changes = kv.changes('k', { after: 1, signal: retried.signal, onRetry: () => retried.abort() })
    return changes[Symbol.asyncIterator]().next()
  },
  'kv.put': ({ kv }) => kv.put('k', 'v', { flags: 1n, cas: 1, acquire: 's', release: 's' }),
  'kv.putFenced': ({ kv }) => kv.putFenced('k', 'v', { cas: 1, expireAfter: '1s' }),
  'kv.delete': ({ kv }) => kv.delete('k', { recurse: true, cas: 1 }),

  'operator.raftServers': ({ operator }) => operator.raftServers(),
  'operator.removePeer': ({ operator }) => [operator.removePeer({ id: 'i' }), operator.removePeer({ address: 'a' })],
  'operator.autopilot': ({ operator }) => operator.autopilot(),
  'operator.setAutopilot': ({ operator }) => operator.setAutopilot({ CleanupDeadServers: true }, { cas: 1 }),
  'operator.health': ({ operator }) => operator.health(),
  'operator.autopilotState': ({ operator }) => operator.autopilotState(),
  'operator.agentless': ({ operator }) => operator.agentless(),
  'operator.backups': ({ operator }) => operator.backups(),
  'operator.featureGates': ({ operator }) => operator.featureGates(),
  'operator.featureGate': ({ operator }) => operator.featureGate('g'),
  'operator.setFeatureGate': ({ operator }) => operator.setFeatureGate('g', true, { cas: 1 }),
  'operator.top': ({ operator }) => operator.top({ groupBy: ['method'], sort: 'bytes', limit: 5, node: 'n' }),
  'operator.usage': ({ operator }) => operator.usage({ global: true }),
  'operator.dismissServer': ({ operator }) => operator.dismissServer('s3'),
  'operator.skipEntry': ({ operator }) => operator.skipEntry(7, { lostServers: ['a'] }),
  'enrollment.createToken': ({ enrollment }) => enrollment.createToken({ Role: 'server', TTL: '1h' }),
  'enrollment.tokens': ({ enrollment }) => enrollment.tokens(),
  'enrollment.revokeToken': ({ enrollment }) => enrollment.revokeToken('a'),
  'enrollment.nodes': ({ enrollment }) => enrollment.nodes(),
  'enrollment.removeNode': ({ enrollment }) => enrollment.removeNode('a'),
  'enrollment.confirm': ({ enrollment }) => enrollment.confirm({ Codes: [] }),
  'enrollment.rotate': ({ enrollment }) => enrollment.rotate({ Kind: 'ca' }),
  'operator.federation': ({ operator }) => operator.federation(),
  'operator.replicas': ({ operator }) => operator.replicas(),
  'operator.compareReplicas': ({ operator }) => operator.compareReplicas(),
  'operator.rebuildReplica': ({ operator }) => operator.rebuildReplica('a', { from: 'b' }),
  'operator.transferLeader': ({ operator }) => operator.transferLeader({ id: 'i' }),

  'peering.list': ({ peering }) => peering.list(),
  'peering.exportedServices': ({ peering }) => peering.exportedServices(),
  'peering.importedServices': ({ peering }) => peering.importedServices(),
  'operator.rpcMethods': ({ operator }) => operator.rpcMethods(),
  'peering.get': ({ peering }) => peering.get('p'),
  'peering.delete': ({ peering }) => peering.delete('p'),
  'peering.generateToken': ({ peering }) => peering.generateToken({ PeerName: 'p' }),
  'peering.establish': ({ peering }) => peering.establish({ PeerName: 'p', PeeringToken: 't' }),

  'query.list': ({ query }) => query.list(),
  'query.get': ({ query }) => query.get('q'),
  'query.create': ({ query }) => query.create({ Service: { Service: 's' } }),
  'query.update': ({ query }) => query.update({ ID: 'q', Service: { Service: 's' } }),
  'query.delete': ({ query }) => query.delete('q'),
  'query.execute': ({ query }) => query.execute('q', { limit: 1, connect: true, near: 'n' }),
  'query.explain': ({ query }) => query.explain('q'),

  'session.create': ({ session }) => session.create(),
  'session.destroy': ({ session }) => session.destroy('i'),
  'session.renew': ({ session }) => session.renew('i'),
  'session.info': ({ session }) => session.info('i'),
  'session.list': ({ session }) => session.list(),
  'session.node': ({ session }) => session.node('n'),

  'snapshot.save': ({ snapshot }) => snapshot.save({ stale: true }),
  'snapshot.restore': ({ snapshot }) => snapshot.restore(nothing()),
  'status.leader': ({ status }) => status.leader(),
  'status.peers': ({ status }) => status.peers({ datacenter: 'dc2' }),
  'ui.overview': ({ ui }) => ui.overview(),
  'ui.gatewayIntentions': ({ ui }) => ui.gatewayIntentions('g'),
  'ui.exportedServices': ({ ui }) => ui.exportedServices('p'),
  'ui.topology': ({ ui }) => ui.topology('s'),
  'ui.metrics': ({ ui }) => ui.metrics('api/v1/query'),
  'ui.assignVirtualIps': ({ ui }) => ui.assignVirtualIps('s', ['240.0.0.1']),
  'ui.healthHistory': ({ ui }) => ui.healthHistory({ node: 'n', service: 's', peer: 'p' }),
  'ui.nodes': ({ ui }) => ui.nodes(),
  'ui.node': ({ ui }) => ui.node('n'),
  'ui.services': ({ ui }) => ui.services(),
  'ui.gatewayServices': ({ ui }) => ui.gatewayServices('g'),
  txn: ({ txn }) => txn([]),
  openApi: (consul) => consul.openApi(),
  features: (consul) => consul.features(),
}

async function* nothing(): AsyncGenerator<Uint8Array> {}

/** The dotted names of all the client's functions. */
function methodsOf(object: object, prefix = ''): string[] {
  return Object.entries(object).flatMap(([name, value]) => {
    if (typeof value === 'function') return [`${prefix}${name}`]
    return methodsOf(value as object, `${prefix}${name}.`)
  })
}

/** The route, method and parameters of each request that the calls make. */
async function recordRequests(
  calls: typeof CALLS,
): Promise<{ method: string; pattern: string; parameters: string[] }[]> {
  const requests: ApiRequest[] = []
  const consul = connect({
    address: 'http://agent',
    async transport(request) {
      requests.push(request)
      const Features = Object.keys(FEATURES)
      let body = request.url.includes('/v1/features') ? JSON.stringify({ Features }) : '[]'
      if (request.url.endsWith('/v1/kv-changes/k')) body = 'event: position\nid: 1\ndata: {}\n\n'
      const header = (name: string) => (name === FEATURE_HEADER ? Features.join(', ') : null)
      return { status: 200, header, body: new TextEncoder().encode(body) }
    },
  })
  for (const call of Object.values(calls)) await Promise.all([call(consul)].flat())
  const router = makeRouter(ROUTES)
  return requests.map(({ method, url }) => {
    const { pathname, searchParams } = new URL(url)
    const pattern = router.find(pathname)?.pattern
    assert.ok(pattern, `no route for ${method} ${pathname}`)
    return { method, pattern, parameters: [...searchParams.keys()] }
  })
}

const OPERATIONS = ROUTES.flatMap(operationsOf)
const DESCRIBED = [...new Set(OPERATIONS.map(({ method, pattern }) => `${method} ${pattern}`))]

suite('the client and the routes', () => {
  test('every client method is exercised here', () => {
    const exercised = [...Object.keys(CALLS), ...COMPOSED]
    assert.deepEqual(methodsOf(connect()).sort(), exercised.sort())
  })

  test('every route, with each of its methods, has a typed method', async () => {
    const requests = await recordRequests(CALLS)
    const covered = new Set(requests.map(({ method, pattern }) => `${method} ${pattern}`))
    assert.deepEqual(
      DESCRIBED.filter((each) => !covered.has(each)),
      [],
    )
    const undescribed = [...covered].filter((each) => !DESCRIBED.includes(each))
    assert.deepEqual(undescribed, [], 'requested, but not described')
  })

  test('every query parameter that the client sends is described', async () => {
    const known: Record<string, unknown> = PARAMETERS
    const unknown = (await recordRequests(CALLS)).flatMap(({ method, pattern, parameters }) => {
      const described = OPERATIONS.flatMap((each) =>
        each.pattern === pattern && each.method === method ? (each.operation.parameters ?? []) : [],
      )
      return parameters
        .filter((name) => !(name in known) || !(described as readonly string[]).includes(name))
        .map((name) => `${method} ${pattern}: ${name}`)
    })
    assert.deepEqual(unknown, [])
  })
})
