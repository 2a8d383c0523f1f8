/** Tests the datacenter check with the responses of several Consul versions. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { connect } from '../../api/index.ts'
import { NO_QUERY, TEMPLATE_TYPE } from '../../model/catalog/prepared-query.ts'
import { CONFIG_KINDS, FIRST_KINDS } from '../../model/config-entries/config-entry.ts'
import { checkDatacenter } from './datacenter.ts'
import { formatFindings, isSafe } from './finding.ts'

type Responses = Record<string, unknown>

const member = (build: string, tags = {}) => ({ Name: 'a', Tags: { build, ...tags } })
const ACL_OFF = { status: 401, text: 'ACL support disabled' }

const NO_KIND = { status: 500, text: 'invalid config entry kind: mesh' }

const SERVERS = { Name: 'consul', Nodes: ['a'] }
/** A basic 1.8 datacenter; later versions return more. */
const PLAIN: Responses = {
  '/v1/agent/members': [member('1.8.7:e50d9d1d'), member('1.8.7:e50d9d1d')],
  '/v1/peerings': { status: 404, text: '' },
  '/v1/internal/ui/services': [SERVERS, { Name: 'web', Nodes: ['a'] }],
  '/v1/connect/ca/configuration': { Provider: 'consul', Config: {} },
  '/v1/acl/auth-methods': ACL_OFF,
  '/v1/connect/intentions': [],
  '/v1/query': [],
  ...Object.fromEntries(CONFIG_KINDS.map((kind) => [`/v1/config/${kind}`, FIRST_KINDS.includes(kind) ? [] : NO_KIND])),
}

async function check(responses: Responses) {
  const all = { ...PLAIN, ...responses }
  const consul = connect({
    transport: async ({ url }) => {
      const response = all[new URL(url).pathname] as { status?: number; text?: string }
      const failed = response.status !== undefined && response.text !== undefined
      const text = failed ? response.text! : JSON.stringify(response)
      return {
        status: failed ? response.status! : 200,
        header: () => undefined,
        body: new TextEncoder().encode(text),
      } as never
    },
  })
  const findings = await checkDatacenter(consul)
  const of = (standing: string) => findings.filter((each) => each.standing === standing).map(({ subject }) => subject)
  return {
    findings,
    safe: isSafe(findings),
    missing: of('missing'),
    unseen: of('unseen'),
    text: formatFindings(findings),
  }
}

suite('datacenter check', () => {
  test('a basic 1.8 datacenter is safe to migrate', async () => {
    const { safe, text } = await check({})
    assert.equal(safe, true, text)
    assert.match(text, /versions +1\.8\.7 \(2 agents\)/)
  })

  test('a secondary datacenter without token replication has no auth methods', async () => {
    const { safe, text } = await check({
      '/v1/acl/auth-methods': { status: 500, text: 'Token replication is required for auth methods to function' },
      '/v1/acl/tokens': [],
      '/v1/acl/roles': [],
    })
    assert.equal(safe, true, text)
  })

  test('peerings are supported, and peering may be disabled', async () => {
    const peered = await check({ '/v1/peerings': [{ Name: 'east', State: 'ACTIVE' }] })
    assert.equal(peered.safe, true, peered.text)
    assert.match(peered.text, /cluster peering +1 peering/)
    const off = await check({ '/v1/peerings': { status: 500, text: 'peering must be enabled to use this endpoint' } })
    assert.match(off.text, /cluster peering +not in use/)
  })

  test('of a later version, it names the features in use and the client agents', async () => {
    const agents = ['1.18.2:a', '1.19.0:b'].map((build, at) => ({ ...member(build, { role: 'node' }), Name: `c${at}` }))
    const later = {
      '/v1/agent/members': [member('2.1.0:c', { role: 'consul' }), ...agents],
      '/v1/internal/ui/services': [SERVERS, { Name: 'p', Kind: 'connect-proxy' }],
      '/v1/catalog/service/p': [{ ServiceTaggedAddresses: { 'consul-virtual': { Address: '2000::1' } } }],
      '/v1/health/service/p': [],
      '/v1/operator/features': [{ Name: 'consul-ai' }, { Name: 'localized-dns', DesiredEnabled: true }],
      '/v1/acl/auth-methods': [{ Name: 'm', Type: 'jwt', TokenNameFormat: 'x' }],
      '/v1/acl/tokens': [{ AccessorID: 'x', Name: 'ci', Future: true }],
      '/v1/acl/roles': [],
    }
    const { missing, text } = await check(later)
    assert.deepEqual(missing, ['feature gates', 'access control'], text)
    for (const expected of [
      /client agents +c1: /,
      /localized-dns is enabled/,
      /fields of tokens: Future/,
      /TokenNameFormat/,
      /set connect.virtual_ip_cidr_v6/,
    ])
      assert.match(text, expected)
  })

  test('Enterprise and features after 1.16 are missing', async () => {
    const { safe, missing, text } = await check({
      '/v1/agent/members': [member('1.21.5+ent:1a2b3c4d', { segment: 'alpha', ap: 'team' }), member('1.16.4:1a2b')],
      '/v1/acl/auth-methods': [{ Name: 'cloud', Type: 'future' }],
      '/v1/acl/tokens': [
        { AccessorID: 'x', TemplatedPolicies: [{ TemplateName: 'builtin/dns' }, { TemplateName: 'builtin/later' }] },
      ],
      '/v1/acl/roles': [],
    })
    assert.equal(safe, false)
    assert.deepEqual([...new Set(missing)], ['Consul Enterprise', 'access control'])
    for (const word of [
      /1\.21\.5 \(1 agent\): newer/,
      /alpha/,
      /team/,
      /policies: builtin\/later$/m,
      /cloud \(future\)/,
    ])
      assert.match(text, word)
  })

  test('the aws-iam auth method and the aws-pca provider are supported', async () => {
    const { safe, text } = await check({
      '/v1/connect/ca/configuration': { Provider: 'aws-pca', Config: {} },
      '/v1/acl/auth-methods': [{ Name: 'cloud', Type: 'aws-iam' }],
      '/v1/acl/tokens': [],
      '/v1/acl/roles': [],
    })
    assert.equal(safe, true, text)
    assert.match(text, /aws-pca/)
  })

  test('proxies and gateways are supported, but Consul before 1.16 may run an Envoy that is too old', async () => {
    const services = {
      '/v1/catalog/service/edge': [],
      '/v1/catalog/service/web-sidecar-proxy': [],
      '/v1/internal/ui/services': [
        SERVERS,
        { Name: 'edge', Kind: 'ingress-gateway', Nodes: ['a'] },
        { Name: 'web-sidecar-proxy', Kind: 'connect-proxy', Nodes: ['a'] },
      ],
    }
    const current = await check({ ...services, '/v1/agent/members': [member('1.16.4:1a2b')] })
    assert.match(current.text, /service mesh +1 proxy service, 1 gateway\n/)
    const old = await check(services)
    assert.match(old.text, /1 gateway: an Envoy older than 1\.23 must be upgraded/)
    assert.deepEqual([current.safe, old.safe], [true, true])
  })

  test('wildcard intentions that cross are reported, unless they agree or an exact one decides', async () => {
    const intention = (SourceName: string, DestinationName: string, Action?: string, SourcePeer?: string) => ({
      SourceName,
      DestinationName,
      Action,
      SourcePeer,
    })
    const { safe, findings } = await check({
      '/v1/connect/intentions': [
        intention('web', '*', 'deny'),
        intention('admin', '*', 'allow'),
        intention('remote', '*', 'deny', 'east'),
        intention('*', '*', 'deny'),
        intention('*', 'api', 'allow'),
        intention('*', 'cache', 'allow'),
        intention('web', 'cache', 'deny'),
        intention('*', 'db', 'deny'),
        intention('*', 'with-permissions'),
      ],
    })
    const reported = findings.filter(({ subject }) => subject === 'intentions')
    assert.equal(safe, true)
    assert.deepEqual(
      reported.map(({ says }) => /^(.*?): .*(default \w+)/.exec(says)!.slice(1)),
      [
        ['web => api, web => with-permissions', 'default allow'],
        ['admin => db, admin => with-permissions', 'default deny'],
      ],
    )
  })

  test("with ACLs, a proxy's own Envoy overrides are reported, but not those from config entries", async () => {
    const central = { envoy_stats_config_json: '{"a":1}' }
    const proxy = (DestinationServiceName: string, Config: object) => [
      { ServiceProxy: { DestinationServiceName, Config } },
    ]
    const mesh = {
      '/v1/internal/ui/services': [SERVERS, ...['a', 'b'].map((Name) => ({ Name, Kind: 'connect-proxy' }))],
      '/v1/config/proxy-defaults': [{ Kind: 'proxy-defaults', Name: 'global', Config: central }],
      '/v1/catalog/service/a': proxy('web', { ...central, envoy_tracing_json: '{}' }),
      '/v1/catalog/service/b': proxy('api', { ...central, protocol: 'http' }),
    }
    assert.doesNotMatch((await check(mesh)).text, /mesh:write/)
    const { text } = await check({ ...mesh, '/v1/acl/auth-methods': [], '/v1/acl/tokens': [], '/v1/acl/roles': [] })
    assert.match(text, /Envoy overrides +a \(Proxy.Config.envoy_tracing_json\): .*mesh:write/)
  })

  test('a permission error is reported as unseen, not as unused', async () => {
    const denied = { status: 403, text: "Permission denied: token lacks permission 'operator:read'" }
    const { safe, unseen, text } = await check({
      '/v1/connect/ca/configuration': denied,
      '/v1/acl/auth-methods': denied,
    })
    assert.deepEqual([safe, unseen], [false, ['certificate authority', 'access control']])
    assert.match(text, /operator:read/)
    assert.match(text, /could not be determined\.$/)
  })

  test('ACL-filtered empty lists are reported as unseen', async () => {
    const { unseen, text } = await check({ '/v1/agent/members': [], '/v1/internal/ui/services': [] })
    assert.deepEqual(unseen, ['versions', 'Consul Enterprise', 'service mesh'])
    assert.match(text, /versions +the token lacks node:read: use a management token\n/)
  })
})

test('a query template that Proconsul cannot execute is missing', async () => {
  const template = (Name: string, Service: string) => ({
    ...NO_QUERY,
    Name,
    Template: { ...NO_QUERY.Template, Type: TEMPLATE_TYPE },
    Service: { ...NO_QUERY.Service, Service },
  })
  const queries = [template('good', '\x24{true ? 1 : 2}'), template('bad', '\x24{upper(name.full)}')]
  const { missing, text } = await check({ '/v1/query': queries })
  assert.deepEqual(missing, ['query templates'])
  assert.match(text, /query templates +bad: invalid/)
})
