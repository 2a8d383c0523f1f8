/** The operator endpoints respond as in Consul 1.16.4. */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { headerOf, makeTestHttpApi } from '../../../../../test/support/http-api.ts'
import { drain } from '../../../../base/slices.ts'
import { ConsulError } from '../../../../model/errors.ts'
import { DELETING, NO_PEERING } from '../../../../model/peering/peering.ts'

suite('operator endpoints', () => {
  test('returns the agent version, without describing the whole agent', async (t) => {
    const api = makeTestHttpApi({ dev: false })
    const { mock } = t.mock.method(api.backend.self, 'describe')
    const { text } = await api.request('GET', '/v1/agent/version')
    assert.deepEqual(
      mock.calls.map((call) => call.arguments),
      [['Config']],
    )
    assert.deepEqual(Object.keys(JSON.parse(text)), ['SHA', 'BuildDate', 'HumanVersion', 'FIPS'])
  })

  test('streams metrics at each interval until the client disconnects', async () => {
    const server = makeTestHttpApi({ dev: false })
    const abortListeners: (() => void)[] = []
    server.metrics.counter('things').add(3)
    const { body, headers, live } = await server.stream('GET', '/v1/agent/metrics/stream', (run) =>
      abortListeners.push(run),
    )
    assert.equal(live, true)
    assert.ok(headers.includes('application/json'))
    const chunks = (body as AsyncIterable<Uint8Array>)[Symbol.asyncIterator]()
    drain(server.metrics.rotate(10_000))
    const first = Buffer.from((await chunks.next()).value as Uint8Array).toString()
    assert.match(first, /^\{\n {4}"Timestamp": "1970-01-01 00:00:00 \+0000 UTC",\n[\s\S]*\n\}\n$/)
    assert.equal(JSON.parse(first).Counters[0].Name, 'consul.things')
    drain(server.metrics.rotate(20_000))
    assert.equal(JSON.parse(Buffer.from((await chunks.next()).value as Uint8Array).toString()).Counters.length, 0)
    for (const run of abortListeners) run()
    assert.equal((await chunks.next()).done, true)
  })

  test('omitted autopilot settings get their defaults', async () => {
    const server = makeTestHttpApi({ dev: false })
    assert.equal(
      (await server.request('PUT', '/v1/operator/autopilot/configuration', { body: '{"MinQuorum":3}' })).text,
      'true',
    )
    const { args } = server.calls.at(-1)!
    assert.deepEqual(args.Config, {
      CleanupDeadServers: true,
      LastContactThreshold: 200e6,
      MaxTrailingLogs: 250,
      MinQuorum: 3,
      ServerStabilizationTime: 10e9,
      RedundancyZoneTag: '',
      DisableUpgradeMigration: false,
      UpgradeVersionTag: '',
      CreateIndex: 0,
      ModifyIndex: 0,
    })
  })

  test('returns the autopilot state', async () => {
    const server = makeTestHttpApi({ dev: false })
    server.stubs.set('Operator.AutopilotState', () => ({
      Healthy: true,
      FailureTolerance: 0,
      Leader: 'i',
      Voters: ['i'],
      Servers: {
        i: {
          Server: {
            ID: 'i',
            Name: 's',
            Address: '10.0.0.1:8300',
            NodeStatus: 'alive',
            Version: '1.16.4',
            Meta: null,
            RaftVersion: 3,
            IsLeader: true,
            NodeType: 'voter',
          },
          State: 'leader',
          Stats: { LastContact: 0, LastTerm: 2, LastIndex: 9 },
          Health: { Healthy: true, StableSince: { seconds: 1, nanos: 5e8, offsetMin: null, offsetSec: 0 } },
        },
      },
    }))
    const { text } = await server.request('GET', '/v1/operator/autopilot/state')
    assert.equal(
      text,
      '{"Healthy":true,"FailureTolerance":0,"OptimisticFailureTolerance":0,"Servers":{"i":{"ID":"i","Name":"s",' +
        '"Address":"10.0.0.1:8300","NodeStatus":"alive","Version":"1.16.4","LastContact":"0s","LastTerm":2,"LastIndex":9,' +
        '"Healthy":true,"StableSince":"1970-01-01T00:00:01.5Z","ReadReplica":false,"Status":"leader","Meta":null,' +
        '"NodeType":"voter"}},"Leader":"i","Voters":["i"]}',
    )
  })

  test('returns local and global usage', async () => {
    const server = makeTestHttpApi({ dev: false })
    const { text, headers } = await server.request('GET', '/v1/operator/usage')
    assert.equal(
      text,
      '{"Usage":{"dc1":{"Services":1,"ServiceInstances":1,"ConnectServiceInstances":{"api-gateway":0,"connect-native":0,' +
        '"connect-proxy":0,"ingress-gateway":0,"mesh-gateway":0,"terminating-gateway":0},"BillableServiceInstances":0,' +
        '"Nodes":1}},"Index":10,"LastContact":0,"KnownLeader":true,"ConsistencyLevel":"leader","NotModified":false,' +
        '"Backend":0,"ResultsFilteredByACLs":false}',
    )
    assert.ok(headers.includes('X-Consul-Effective-Consistency'))
    await server.request('GET', '/v1/operator/usage?global')
    assert.equal(server.calls.at(-1)!.args.Global, true)
    assert.equal((await server.request('GET', '/v1/operator/usage?ns=x')).status, 400)
  })

  test('transfers leadership or returns the error', async () => {
    const server = makeTestHttpApi({ dev: false })
    server.stubs.set('Operator.TransferLeader', ({ ID }) => {
      if (ID === '') throw new ConsulError('refused', 'cannot find peer')
      return { Success: true }
    })
    const ask = (query: string) => server.request('POST', `/v1/operator/raft/transfer-leader${query}`)
    assert.equal((await ask('?id=i')).text, '{"Success":true}')
    const refused = await ask('')
    assert.deepEqual([refused.status, refused.text], [500, 'cannot find peer'])
  })

  test('an intention check ignores the index and does not block', async () => {
    const server = makeTestHttpApi({ dev: false })
    let index: unknown = 0
    server.stubs.set('Intention.Check', ({ MinQueryIndex }) => {
      index = MinQueryIndex
      return { Allowed: true }
    })
    const { text } = await server.request('GET', '/v1/connect/intentions/check?source=a&destination=b&index=5&wait=1m')
    assert.equal(text, '{"Allowed":true}')
    assert.equal(index, undefined)
  })

  test('peerings: the list is empty, and requests without a name are rejected', async () => {
    const server = makeTestHttpApi({ dev: false })
    const request = async (method: string, path: string) => {
      const { status, text } = await server.request(method, path)
      return [status, text]
    }
    assert.deepEqual(await request('GET', '/v1/peerings'), [200, '[]'])
    // A blocking query for the first peering passes its index on.
    server.local = false
    for (const path of ['/v1/peerings?', '/v1/internal/ui/exported-services?peer=x&']) {
      assert.equal(headerOf(await server.request('GET', `${path}index=7&wait=1m`), 'X-Consul-Knownleader'), 'true')
      assert.equal(server.calls.at(-1)?.args.MinQueryIndex, 7)
    }
    assert.deepEqual(await request('GET', '/v1/peering/x'), [404, 'Peering not found for "x"'])
    assert.deepEqual(await request('DELETE', '/v1/peering/x'), [200, ''])
    assert.equal((await request('GET', '/v1/peering/'))[0], 400)
    for (const path of ['token', 'establish']) {
      assert.deepEqual(await request('POST', `/v1/peering/${path}`), [400, 'Body decoding failed: EOF'])
      const { status, text } = await server.request('POST', `/v1/peering/${path}`, { body: '{}' })
      assert.equal(status, 400)
      assert.match(text, /^PeerName is required in the payload/)
    }
  })

  test('deleting a peering waits for its removal, and succeeds even if that cannot be seen', async () => {
    const server = makeTestHttpApi({ dev: false })
    const Peering = { ...NO_PEERING, Name: 'x', State: DELETING }
    server.stubs.set('Peering.Read', ({ MinQueryIndex }) => {
      if (MinQueryIndex) throw new ConsulError('no-leader')
      return { Index: 7, KnownLeader: true, LastContact: 0, Peering }
    })
    assert.equal((await server.request('DELETE', '/v1/peering/x')).status, 200)
    assert.equal(server.calls.at(-1)?.args.MinQueryIndex, 7)
  })

  test('returns the web UI overviews', async () => {
    const server = makeTestHttpApi({ dev: false })
    const request = async (path: string) => {
      const { status, text } = await server.request('GET', `/v1/internal/ui/${path}`)
      return [status, text]
    }
    assert.deepEqual(await request('catalog-overview'), [
      200,
      '{"Nodes":[{"Total":1,"Passing":1,"Warning":0,"Critical":0}],' +
        '"Services":[{"Name":"consul","Total":1,"Passing":1,"Warning":0,"Critical":0}],' +
        '"Checks":[{"Name":"Serf Health Status","Total":1,"Passing":1,"Warning":0,"Critical":0}]}',
    ])
    assert.deepEqual(await request('exported-services'), [500, 'must provide PeerName'])
    assert.deepEqual(await request('exported-services?peer=x'), [200, '[]'])
    assert.deepEqual(await request('gateway-intentions/gw'), [200, '[]'])
    assert.deepEqual(await request('gateway-intentions/'), [400, 'Missing gateway name'])
    assert.deepEqual(await request('metrics-proxy/x'), [404, 'UI is not enabled'])
    assert.deepEqual(await request('service-topology/?kind='), [400, 'Missing service name'])
    assert.deepEqual(await request('service-topology/web'), [400, 'Missing service kind'])
    assert.deepEqual(await request('service-topology/web?kind=x'), [400, 'Unsupported service kind "x"'])
    assert.deepEqual(await request('service-topology/web?kind='), [
      200,
      '{"Protocol":"tcp","TransparentProxy":false,"Upstreams":[],"Downstreams":[],"FilteredByACLs":false}',
    ])
  })
})
