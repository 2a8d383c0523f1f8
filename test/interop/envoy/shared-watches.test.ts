/** Proxies share watches, yet each gets only what its own token may read, and none depends on another's token. */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { type Mesh, NO_ENVOY, type Service, startMesh } from '../../support/envoy.ts'

const own = (name: string) => `service_prefix "${name}" { policy = "write" }\n`
const reads = (prefix: string) => `service_prefix "${prefix}" { policy = "read" }\nnode_prefix "" { policy = "read" }\n`

describe('shared watches', { skip: NO_ENVOY }, () => {
  let mesh: Mesh
  let first: Service
  let second: Service

  const addInstance = (name: string, Port: number) =>
    mesh.client.must('PUT', '/v1/catalog/register', {
      Node: 'elsewhere',
      Address: '127.0.0.1',
      Service: {
        ID: `${name}-${Port}`,
        Service: `${name}-proxy`,
        Kind: 'connect-proxy',
        Port,
        Proxy: { DestinationServiceName: name },
      },
    })

  const describeToken = (token: string) =>
    mesh.client.must<{ AccessorID: string; Policies: { ID: string; Name: string }[] }>(
      'GET',
      '/v1/acl/token/self',
      undefined,
      token,
    )

  async function setRules(token: string, Rules: string): Promise<void> {
    const { ID, Name } = (await describeToken(token)).Policies[0]!
    await mesh.client.must('PUT', `/v1/acl/policy/${ID}`, { Name, Rules })
  }

  before(async () => {
    mesh = await startMesh()
    await addInstance('api', 1)
    await addInstance('secret', 1)
    const upstreams = ['api', 'secret']
    // The first token is the one that the shared watches use.
    first = await mesh.service('first', { upstreams, token: await mesh.token({ rules: own('first') + reads('') }) })
    second = await mesh.service('second', { upstreams })
  })
  after(() => mesh?.stop())

  test('a token that loses a permission loses those endpoints, and other proxies keep theirs', async () => {
    for (const { envoy } of [first, second]) await envoy.endpoints('secret', 1)
    const changes = () => second.envoy.stat(/^cluster\.secret\..*\.membership_change$/)
    const changesBefore = await changes()
    await setRules(first.token, own('first') + reads('api'))
    await first.envoy.until('the upstream to go', async () => {
      const clusters = [...(await first.envoy.clusters())]
      return clusters.every(([name, hosts]) => !name.startsWith('secret.') || hosts.length === 0)
    })
    await addInstance('api', 2)
    for (const { envoy } of [first, second]) await envoy.endpoints('api', 2)
    assert.equal(await changes(), changesBefore)
    await addInstance('secret', 2)
    await second.envoy.endpoints('secret', 2)
  })

  test('a token that gains a permission gets those endpoints', async () => {
    await setRules(first.token, own('first') + reads(''))
    await first.envoy.endpoints('secret', 2)
  })

  test('deleting the token in use does not affect other proxies', async () => {
    await mesh.client.must('DELETE', `/v1/acl/token/${(await describeToken(second.token)).AccessorID}`)
    await second.envoy.until('its stream to end', async () => /ACL not found/.test(second.envoy.output()))
    await addInstance('api', 3)
    await first.envoy.endpoints('api', 3)
  })

  test('upstreams without instances, query or datacenter do not hold up the others', async () => {
    const { envoy } = await mesh.service('third', {
      upstreams: [
        ...['api', 'nobody'],
        { DestinationType: 'prepared_query', DestinationName: 'missing' },
        { DestinationName: 'remote', Datacenter: 'dc9' },
      ],
    })
    await envoy.endpoints('api', 3)
    for (const cluster of ['nobody', 'missing', 'remote']) await envoy.endpoints(cluster, 0)
  })
})
