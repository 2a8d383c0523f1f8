/**
 * The cluster that people run, for browser tests: a durable server and a client agent in front of it, with TLS between
 * them, gossip encryption and default deny. The client agent serves the UI. Share one among the tests of a file.
 *
 *     const { open, errors } = browsing()
 *     let ui: SecuredUi
 *     before(async () => { ui = await startSecuredUi() })
 *     after(() => ui?.stop())
 *
 *     await ui.must('PUT', '/v1/kv/a', 'value')
 *     const page = await open(ui.url('kv/a/edit'), ui.loggedIn())
 */
import { randomUUID } from 'node:crypto'
import type { BrowserContextOptions } from 'playwright-core'
import { makeTestCa } from '../../support/certificates.ts'
import { type Datacenter, type DatacenterOptions, startDatacenter, tokenKnown } from '../../support/envoy/datacenter.ts'
import { MANAGEMENT, type Secured, type SecuredAgent, secured } from '../../support/secured.ts'

export { MANAGEMENT }

export interface TestToken {
  AccessorID: string
  SecretID: string
}

/** `request` and `must` go to the client agent, with the management token by default. */
export interface SecuredUi extends Datacenter, Pick<SecuredAgent, 'request' | 'must'>, Pick<Secured, 'until' | 'stop'> {
  /** For starting more agents. */
  readonly cluster: Secured
  /** The client agent's HTTP address, without a trailing slash. */
  readonly origin: string
  /** @param path what follows the datacenter, already escaped: "services/web?status=critical" */
  url(path?: string): string
  /** Options for a browser context that is logged in, by default with the management token. */
  loggedIn(secret?: string): BrowserContextOptions
  /** Creates a policy with these rules, and a token that has only this policy. */
  token(rules: string): Promise<TestToken>
}

/** The nodes are `dc1-server1` and `dc1-client`. `serverKind: '1.16.4'` puts Consul behind the client agent. */
export async function startSecuredUi(options: DatacenterOptions = {}): Promise<SecuredUi> {
  const cluster = secured()
  const { ui_config, ...clientSettings } = options.clientSettings ?? {}
  const datacenter = await startDatacenter(
    'dc1',
    { cluster, ca: await makeTestCa() },
    { ...options, clientSettings: { ...clientSettings, ui_config: { enabled: true, ...(ui_config as object) } } },
  ).catch(async (error: unknown) => {
    await cluster.stop()
    throw error
  })
  const { client, servers } = datacenter
  const origin = `http://127.0.0.1:${client.ports.http}`
  return {
    ...datacenter,
    cluster,
    origin,
    request: client.request,
    must: client.must,
    until: cluster.until,
    stop: cluster.stop,
    url: (path = '') => `${origin}/ui/dc1/${path}`,
    loggedIn: (secret = MANAGEMENT) => ({
      storageState: { cookies: [], origins: [{ origin, localStorage: [{ name: 'proconsul.token', value: secret }] }] },
    }),
    async token(Rules) {
      const Name = `test-${randomUUID()}`
      await client.must('PUT', '/v1/acl/policy', { Name, Rules })
      const token = await client.must<TestToken>('PUT', '/v1/acl/token', { Policies: [{ Name }] })
      await tokenKnown(cluster, servers, token.SecretID, Name)
      return token
    },
  }
}
