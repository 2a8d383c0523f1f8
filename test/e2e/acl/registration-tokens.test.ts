/** A client agent under default deny: which token its sidecars use, and what it logs about denied registrations. */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { type SecuredAgent, secured } from '../../support/secured.ts'

suite('sidecars from configuration files', { timeout: 180_000 }, () => {
  const all = secured()
  let server: SecuredAgent
  let client: SecuredAgent
  let policies = 0

  async function makeToken(Rules: string): Promise<string> {
    const Name = `policy-${++policies}`
    await server.must('PUT', '/v1/acl/policy', { Name, Rules })
    return (await server.must<{ SecretID: string }>('PUT', '/v1/acl/token', { Policies: [{ Name }] })).SecretID
  }
  /** Not a service identity, which may read every service. */
  const serviceToken = (...names: string[]) =>
    makeToken(names.map((name) => `service_prefix "${name}" { policy = "write" }`).join('\n'))
  const hasCentralConfig = (name: string) =>
    all.until(`the sidecar of ${name} has proxy-defaults`, async () => {
      type Row = { ServiceProxy: { Config?: { protocol?: string } } }
      const [row] = await server.must<Row[]>('GET', `/v1/catalog/service/${name}-sidecar-proxy`)
      return row?.ServiceProxy.Config?.protocol === 'http'
    })

  before(async () => {
    server = await all.start({ kind: 'ours', name: 'server', server: true })
    await all.until('ACLs work', async () => (await server.request('GET', '/v1/acl/tokens')).status === 200)
    await server.must('PUT', '/v1/config', { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } })
    const tokens = {
      agent: await makeToken('node "client" { policy = "write" }'),
      config_file_service_registration: await serviceToken('web', 'raw'),
    }
    const services = Object.entries({ web: {}, later: {}, raw: { envoy_local_cluster_json: '{}' } }).map(
      ([name, config]) => ({ name, port: 80, connect: { sidecar_service: { proxy: { config } } } }),
    )
    client = await all.start({ kind: 'ours', name: 'client', lan: [server], acl: { tokens }, settings: { services } })
  })
  after(() => all.stop())

  test('get central configuration with config_file_service_registration', () => hasCentralConfig('web'))

  test('a blocked registration is logged with the missing permission', async () => {
    const warning = () => /blocked by ACLs: service=raw-sidecar-proxy .*/.exec(client.agent.output())?.[0]
    await all.until('the registration is blocked', async () => warning() !== undefined)
    assert.match(warning()!, /lacks permission 'mesh:write' \(needed to set Proxy\.Config\.envoy_local_cluster_json\)/)
    assert.doesNotMatch(client.agent.output(), /\[ERROR\].*RPC failed to server.*Permission denied/)
  })

  test('use a token that is set while the agent runs', async () => {
    const Token = await serviceToken('web', 'later')
    await client.must('PUT', '/v1/agent/token/config_file_service_registration', { Token })
    await hasCentralConfig('later')
  })
})
