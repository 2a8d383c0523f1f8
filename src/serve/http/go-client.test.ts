/**
 * Requests as the official Go client sends them (github.com/hashicorp/consul/api 1.25.1 and 1.34.5): with every field
 * that it knows, set or not, and with parameters that Consul 1.8 did not have. Fields that a program never set must not
 * cause errors.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { makeTestHttpApi } from '../../../test/support/http-api.ts'

const body = (value: object) => ({ body: JSON.stringify(value) })
const CHECK = {
  Node: 'n',
  CheckID: 'c',
  Name: 'c',
  Status: 'passing',
  Notes: '',
  Output: '',
  ServiceID: '',
  ServiceName: '',
  ServiceTags: null,
  Type: '',
  ExposedPort: 0,
  CreateIndex: 0,
  ModifyIndex: 0,
  Definition: {
    Interval: '0s',
    Timeout: '0s',
    DeregisterCriticalServiceAfter: '0s',
    HTTP: '',
    Header: null,
    Method: '',
    Body: '',
    TLSServerName: '',
    TLSSkipVerify: false,
    TCP: '',
    TCPUseTLS: false,
    UDP: '',
    GRPC: '',
    OSService: '',
    GRPCUseTLS: false,
  },
}
const SERVICE = {
  Service: 'web',
  SamenessGroup: '',
  Near: '',
  IgnoreCheckIDs: null,
  OnlyPassing: false,
  Tags: null,
  Failover: { NearestN: 0, Datacenters: null, Targets: null },
  NodeMeta: null,
  ServiceMeta: null,
  Connect: false,
}

suite('requests from the Go client', () => {
  test('register a check in the catalog, alone and in a transaction', async () => {
    const api = makeTestHttpApi()
    const node = { ID: '', Node: 'n', Address: '10.0.0.1', TaggedAddresses: null, NodeMeta: null, Datacenter: '' }
    const rest = { Service: null, Check: CHECK, Checks: null, SkipNodeUpdate: false, Partition: '', Locality: null }
    const registered = await api.request('PUT', '/v1/catalog/register', body({ ...node, ...rest }))
    assert.deepEqual([registered.status, registered.text], [200, 'true\n'])
    const txn = await api.request(
      'PUT',
      '/v1/txn',
      body([{ Check: { Verb: 'set', Check: { ...CHECK, CheckID: 'd' } } }]),
    )
    assert.equal(txn.status, 200, txn.text)
    assert.equal((JSON.parse((await api.request('GET', '/v1/health/node/n')).text) as object[]).length, 2)
  })

  test('read an intention without metadata as an empty map, like every other client', async () => {
    const api = makeTestHttpApi()
    const intention = { SourceName: 'web', DestinationName: 'db', Action: 'allow' }
    const { ID } = JSON.parse((await api.request('POST', '/v1/connect/intentions', body(intention))).text)
    for (const suffix of ['', `/${ID}`, '/exact?source=web&destination=db', '/match?by=source&name=web']) {
      const read = async (agent: string) =>
        (await api.request('GET', `/v1/connect/intentions${suffix}`, { headers: { 'user-agent': agent } })).text
      assert.match(await read('Go-http-client/2.0'), /"Meta": ?{}/, suffix)
      assert.match(await read('curl/8.0'), /"Meta": ?{}/, suffix)
    }
  })

  test('create, read, update and execute a prepared query, also with failover targets', async () => {
    const api = makeTestHttpApi()
    const template = { Type: '', Regexp: '', RemoveEmptyTags: false }
    const query = { ID: '', Name: 'q', Session: '', Token: '', Service: SERVICE, DNS: { TTL: '' }, Template: template }
    const created = await api.request('POST', '/v1/query', body(query))
    assert.equal(created.status, 200, created.text)
    const { ID } = JSON.parse(created.text) as { ID: string }
    const Targets = [{ Peer: 'east' }, { Datacenter: 'dc9' }]
    const Failover = { NearestN: 0, Datacenters: null, Targets }
    const updated = await api.request(
      'PUT',
      `/v1/query/${ID}`,
      body({ ...query, ID, Service: { ...SERVICE, Failover } }),
    )
    assert.equal(updated.status, 200, updated.text)
    const [read] = JSON.parse((await api.request('GET', `/v1/query/${ID}`)).text) as [{ Service: typeof SERVICE }]
    assert.deepEqual(read.Service.Failover.Targets, [
      { Peer: 'east', Datacenter: '' },
      { Peer: '', Datacenter: 'dc9' },
    ])
    const found = JSON.parse((await api.request('GET', '/v1/query/q/execute')).text) as { Failovers: number }
    // The unknown datacenter is skipped.
    assert.equal(found.Failovers, 1)
  })

  test('an unknown field with a value is rejected by name', async () => {
    const response = await makeTestHttpApi().request(
      'POST',
      '/v1/query',
      body({ Name: 'q', Service: { Service: 'a', Nearr: 'b' } }),
    )
    assert.equal(response.status, 400)
    assert.match(response.text, /unknown field "Nearr": did you mean "Near"\?/)
  })

  test('a field from a newer Consul is rejected, naming the version that added it', async () => {
    const later = { Proxy: { Upstreams: [{ DestinationName: 'b', DestinationPort: 'admin' }] } }
    const requests = [
      ['/v1/agent/service/register', { Name: 'a', ...later }],
      ['/v1/catalog/register', { Node: 'n', Address: '10.0.0.1', Service: { Service: 'a', ...later } }],
      ['/v1/txn', [{ Service: { Verb: 'set', Node: 'n', Service: { Service: 'a', ...later } } }]],
    ] as const
    for (const [path, payload] of requests) {
      const response = await makeTestHttpApi().request('PUT', path, body(payload))
      assert.equal(response.status, 400, path)
      assert.match(response.text, /unknown field "DestinationPort": added in Consul 2\.0/, path)
    }
  })

  test('filtering and scoping parameters are never ignored', async () => {
    const api = makeTestHttpApi()
    const node = { Node: 'n', Address: '10.0.0.1' }
    await api.request('PUT', '/v1/catalog/register', body({ ...node, Service: { Service: 'web', Tags: ['a'] } }))
    const get = async (url: string) => {
      const { status, text } = await api.request('GET', url)
      return status === 200 ? (JSON.parse(text) as object) : status
    }
    assert.deepEqual(await get('/v1/catalog/services?filter=ServiceName==web'), { web: ['a'] })
    assert.deepEqual(await get('/v1/agent/members?filter=Name==none'), [])
    assert.deepEqual(await get('/v1/health/service/web?peer=east'), [])
    assert.equal(await get('/v1/catalog/nodes?datacenter=dc2'), 500)
    assert.equal(await get('/v1/catalog/services?partition=x'), 400)
    assert.equal(await get('/v1/health/service/web?ns=x'), 400)
  })

  test('merge-central-config applies config entries to proxies', async () => {
    const api = makeTestHttpApi()
    const entry = {
      Kind: 'proxy-defaults',
      Name: 'global',
      Config: { protocol: 'http' },
      MeshGateway: { Mode: 'local' },
    }
    assert.equal((await api.request('PUT', '/v1/config', body(entry))).status, 200)
    const Service = {
      Kind: 'connect-proxy',
      Service: 'web-proxy',
      Port: 1,
      Proxy: { DestinationServiceName: 'web', Config: { own: 1 } },
    }
    await api.request('PUT', '/v1/catalog/register', body({ Node: 'n', Address: '10.0.0.1', Service }))
    for (const url of ['health/service/web-proxy', 'catalog/service/web-proxy', 'catalog/node-services/n']) {
      const plain = (await api.request('GET', `/v1/${url}`)).text
      const merged = (await api.request('GET', `/v1/${url}?merge-central-config`)).text
      assert.ok(!plain.includes('"protocol"') && plain.includes('"own": 1'), url)
      assert.ok(/"protocol": "http"/.test(merged) && /"Mode": "local"/.test(merged) && merged.includes('"own": 1'), url)
    }
  })
})
