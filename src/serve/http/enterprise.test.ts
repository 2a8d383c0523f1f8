import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { makeTestHttpApi } from '../../../test/support/http-api.ts'

const NODES_AND_PEERS = `GET /v1/agent/members
GET /v1/catalog/nodes
GET /v1/coordinate/nodes
GET /v1/coordinate/node/x
GET /v1/peerings
GET /v1/peering/x
DELETE /v1/peering/x
PUT /v1/coordinate/update
PUT /v1/agent/join/127.0.0.1
PUT /v1/agent/force-leave/x
POST /v1/operator/raft/transfer-leader`.split('\n')

const INTENTIONS = `GET /v1/connect/intentions
GET /v1/connect/intentions/match?by=source&name=a
GET /v1/connect/intentions/check?source=a&destination=b
GET /v1/connect/intentions/exact?source=a&destination=b
DELETE /v1/connect/intentions/exact?source=a&destination=b`.split('\n')

suite('Consul Enterprise parameters', () => {
  const api = makeTestHttpApi({ dev: false })
  async function refusal(request: string, query: string): Promise<string | undefined> {
    const [method = '', path = ''] = request.split(' ')
    const { status, text } = await api.request(method, `${path}${path.includes('?') ? '&' : '?'}${query}`)
    return status === 400 ? text : undefined
  }

  test('a partition is rejected', async () => {
    const message = 'Invalid query parameter: "partition" - Partitions are a Consul Enterprise feature'
    for (const request of [...NODES_AND_PEERS, ...INTENTIONS]) {
      assert.equal(await refusal(request, 'partition=x'), message, request)
    }
  })

  test('intentions accept only the default namespace', async () => {
    const message = 'Invalid query parameter: "ns" - Namespaces are a Consul Enterprise feature'
    for (const request of INTENTIONS) {
      assert.equal(await refusal(request, 'ns=x'), message, request)
      assert.equal(await refusal(request, 'ns=default'), undefined, request)
    }
  })
})
