/** What an agent answers about the mesh as Consul 1.17 to 2.1 do: the default intention policy, and API gateways. */
import assert from 'node:assert/strict'
import { Resolver } from 'node:dns/promises'
import { after, before, test } from 'node:test'
import { type Agent, startTestAgent } from '../../../src/testing.ts'
import { makeUntil } from '../../support/until.ts'

const until = makeUntil(30_000, () => '')
let agent: Agent

async function request(method: string, path: string, body?: object) {
  const response = await fetch(agent.http + path, { method, ...(body && { body: JSON.stringify(body) }) })
  const text = await response.text()
  assert.equal(response.status, 200, text)
  return { value: JSON.parse(text), index: response.headers.get('x-consul-index') }
}
const register = (Service: object) =>
  request('PUT', '/v1/catalog/register', { Node: 'n', Address: '10.0.0.1', Service })

before(async () => {
  agent = await startTestAgent({ config: { default_intention_policy: 'deny' } })
})
after(() => agent?.stop())

test('default_intention_policy denies without ACLs', async () => {
  for (const name of ['web', 'db']) {
    await register({ Service: name })
    const proxy = { DestinationServiceName: name, Mode: 'transparent' }
    await register({ Kind: 'connect-proxy', Service: `${name}-proxy`, Port: 1, Proxy: proxy })
  }
  async function decisions() {
    const caller = { Target: 'db', ClientCertURI: 'spiffe://any.consul/ns/default/dc/dc1/svc/web' }
    const { Services } = await agent.call('Internal.IntentionUpstreams', { ServiceName: 'web' })
    return [
      (await request('GET', '/v1/connect/intentions/check?source=web&destination=db')).value.Allowed,
      (await request('POST', '/v1/agent/connect/authorize', caller)).value.Authorized,
      (await request('GET', '/v1/internal/ui/service-topology/web?kind=')).value.Upstreams.length > 0,
      Services?.some(({ Name }) => Name === 'db') ?? false,
    ]
  }
  assert.deepEqual(await decisions(), [false, false, false, false])
  await request('PUT', '/v1/connect/intentions/exact?source=web&destination=db', { Action: 'allow' })
  assert.deepEqual(await decisions(), [true, true, true, true])
  await assert.rejects(startTestAgent({ config: { default_intention_policy: 'Deny' } }), /must be "allow" or "deny"/)
})

test('without ACLs, intention check follows the default policy that proxies enforce', async (t) => {
  const other = await startTestAgent({ config: { acl: { enabled: false, default_policy: 'deny' } } })
  t.after(() => other.stop())
  const response = await fetch(`${other.http}/v1/connect/intentions/check?source=web&destination=db`)
  assert.deepEqual(await response.json(), { Allowed: false })
})

test('a list of file-system-certificate blocks until one is written', async () => {
  const path = '/v1/config/file-system-certificate'
  const { value, index } = await request('GET', path)
  assert.deepEqual(value, [])
  const blocked = request('GET', `${path}?index=${index}`)
  await request('PUT', '/v1/config', {
    Kind: 'file-system-certificate',
    Name: 'a',
    Certificate: '/c',
    PrivateKey: '/k',
  })
  assert.equal((await blocked).value[0].PrivateKey, '/k')
})

test('the services behind an API gateway are listed, and resolve to it', async () => {
  await register({ Kind: 'api-gateway', Service: 'edge', Address: '10.0.0.2', Port: 80 })
  for (const entry of [
    { Kind: 'service-defaults', Name: 'shop', Protocol: 'http' },
    { Kind: 'api-gateway', Name: 'edge', Listeners: [{ Name: 'l', Port: 80, Protocol: 'http' }] },
    {
      Kind: 'http-route',
      Name: 'r',
      Parents: [{ Name: 'edge' }],
      Hostnames: ['a.test'],
      Rules: [{ Services: [{ Name: 'shop' }] }],
    },
  ])
    await request('PUT', '/v1/config', entry)
  const path = '/v1/catalog/gateway-services/edge'
  await until('the binding', async () => (await request('GET', path)).value.length > 0)
  const { value, index } = await request('GET', path)
  const { Service, GatewayKind, Port, Protocol, Hosts } = value[0]
  assert.deepEqual([Service.Name, GatewayKind, Port, Protocol, Hosts], ['shop', 'api-gateway', 80, 'http', ['a.test']])

  const resolver = new Resolver()
  resolver.setServers([`127.0.0.1:${agent.dns!.port}`])
  for (const zone of ['consul', 'dc1.consul'])
    assert.deepEqual(await resolver.resolve4(`shop.api-gateway.${zone}`), ['10.0.0.2'])
  await assert.rejects(resolver.resolve4('shop.ingress.consul'), { code: 'ENOTFOUND' })
  await request('DELETE', '/v1/config/api-gateway/edge')
  const emptied = await request('GET', `${path}?index=${index}&wait=10s`)
  assert.deepEqual([emptied.value, Number(emptied.index) > Number(index)], [[], true])
  await until('no address', () =>
    resolver.resolve4('shop.api-gateway.consul').then(
      () => false,
      () => true,
    ),
  )
})
