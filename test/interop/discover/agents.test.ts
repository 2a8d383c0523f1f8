/**
 * Agents find a durable server through each provider's mock, with TLS and default deny. Most providers return no port,
 * so the agents share their gossip and RPC ports, each on a loopback address of its own.
 */
import assert from 'node:assert/strict'
import { generateKeyPairSync } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, type TestContext, test } from 'node:test'
import { SignJWT } from 'jose'
import { makeTestCa, serverNames, type TestCa, writeAll } from '../../support/certificates.ts'
import { ALIYUN, startAliyun } from '../../support/cloud/aliyun.ts'
import { AZURE, azureNic, startAzure } from '../../support/cloud/azure.ts'
import { GCE, gceInstance, startGce } from '../../support/cloud/gce.ts'
import { K8S, k8sPod, kubeconfig, startK8s } from '../../support/cloud/k8s.ts'
import type { MockServer } from '../../support/cloud/server.ts'
import { type AgentProcess, freePorts, type Ports, runCommand, startAgentProcess } from '../../support/process.ts'
import { MANAGEMENT, PATIENT_GOSSIP } from '../../support/secured.ts'
import { makeUntil } from '../../support/until.ts'

const SERVER = '127.87.60.1'
const AUTH = { 'X-Consul-Token': MANAGEMENT }
const SECRETS = [GCE.accessToken, AZURE.secret, AZURE.accessToken, ALIYUN.secret, K8S.token, 's3same']

suite('cloud auto-join', { timeout: 300_000 }, () => {
  const introKeys = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const agents: AgentProcess[] = []
  const until = makeUntil(60_000, () => agents.at(-1)?.output().slice(-4_000) ?? '')
  let folder: string
  let ca: TestCa
  let ports: Ports
  let server: AgentProcess

  function write(name: string, content: string | object): string {
    writeFileSync(join(folder, name), typeof content === 'string' ? content : JSON.stringify(content), { mode: 0o700 })
    return join(folder, name)
  }

  async function start(name: string, settings: object, env: Record<string, string> = {}): Promise<AgentProcess> {
    const file = write(`${name}.json`, {
      node_name: name,
      data_dir: join(folder, name),
      bind_addr: `127.87.60.${agents.length + 1}`,
      log_level: 'trace',
      retry_interval: '200ms',
      retry_interval_wan: '200ms',
      primary_datacenter: 'dc1',
      acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: MANAGEMENT, agent: MANAGEMENT } },
      tls: { internal_rpc: { ca_file: join(folder, 'ca.pem'), verify_outgoing: true, verify_server_hostname: true } },
      ...PATIENT_GOSSIP,
      ...settings,
    })
    const { http, dns } = await freePorts()
    const options = { ports: { ...ports, http, dns }, wait: false, env: { HOME: folder, ...env } }
    const agent = await startAgentProcess([`-config-file=${file}`], options)
    agents.push(agent)
    return agent
  }

  async function startServer(datacenter: string, settings: object): Promise<AgentProcess> {
    const { cert, key } = await ca.issue(serverNames(datacenter))
    const files = writeAll(join(folder, `${datacenter}-tls`), { cert, key })
    const own = { ca_file: join(folder, 'ca.pem'), cert_file: files.cert, key_file: files.key }
    return start(`server-${datacenter}`, {
      datacenter,
      server: true,
      bootstrap: true,
      tls: { internal_rpc: { ...own, verify_incoming: true, verify_outgoing: true, verify_server_hostname: true } },
      ...settings,
    })
  }

  /** Waits until an RPC through the agent lists it, which takes both its certificate and the join. */
  async function assertJoins(name: string, agent: AgentProcess): Promise<void> {
    await until(`${name} is in the catalog`, async () => {
      const { body } = await agent.http('GET', `/v1/health/node/${name}`, undefined, AUTH)
      return body.includes('serfHealth')
    })
    await agent.printed(/Discovered servers: cluster=auto_(encrypt|config) servers=/)
    const self = await agent.http('GET', '/v1/agent/self', undefined, AUTH)
    assert.equal(self.status, 200)
    await agent.kill()
    for (const secret of SECRETS) assert.ok(!`${agent.output()}${self.body}`.includes(secret), secret)
  }

  async function assertJoinsThrough(name: string, retry_join: string[], env?: Record<string, string>): Promise<string> {
    const agent = await start(name, { auto_encrypt: { tls: true }, retry_join }, env)
    await assertJoins(name, agent)
    return agent.output()
  }

  function adopt<T extends MockServer>(t: TestContext, mock: T): T {
    t.after(mock.stop)
    return mock
  }

  before(async () => {
    folder = mkdtempSync(join(tmpdir(), 'proconsul-auto-join-'))
    ca = await makeTestCa()
    ports = await freePorts()
    write('ca.pem', ca.cert)
    const jwt_validation_pub_keys = [introKeys.publicKey.export({ type: 'spki', format: 'pem' })]
    server = await startServer('dc1', {
      auto_encrypt: { allow_tls: true },
      auto_config: { authorization: { enabled: true, static: { jwt_validation_pub_keys } } },
    })
    await until('the CA', async () => (await server.http('GET', '/v1/connect/ca/roots')).body.includes('RootCert'))
  })
  after(async () => {
    await Promise.all(agents.map((agent) => agent.kill()))
    rmSync(folder, { recursive: true, force: true })
  })

  test('gce, once the server appears there', async (t) => {
    const zone: object[] = []
    const mock = adopt(t, await startGce({ zone }))
    mock.intercept = ({ url }) => {
      if (!url.pathname.endsWith('/instances') || zone.length > 0) return undefined
      zone.push(gceInstance(SERVER, ['consul']))
      return { body: {} }
    }
    await assertJoinsThrough('gce', ['provider=gce tag_value=consul'], mock.env)
  })

  test('azure, beside an unsupported and a malformed entry', async (t) => {
    const mock = adopt(t, await startAzure({ nics: [azureNic([SERVER], { role: 'consul' })] }))
    const client = `tenant_id=${AZURE.tenant} client_id=${AZURE.client} secret_access_key="${AZURE.secret}"`
    const source = `provider=azure endpoint=${mock.url} subscription_id=${AZURE.subscription} ${client}`
    const sources = ['provider=os password=s3same', 'provider=os password=open s3same']
    const output = await assertJoinsThrough('azure', [...sources, `${source} tag_name=role tag_value=consul`], mock.env)
    assert.match(output, /Cannot discover address: .* error="discover-os: unsupported provider/)
    const { code, stdout, stderr } = await runCommand(['validate', join(folder, 'azure.json')])
    assert.equal(code, 0)
    assert.match(stdout + stderr, /does not support the cloud auto-join provider "os" in retry_join/)
    assert.match(stdout + stderr, /retry_join has an invalid cloud auto-join entry/)
  })

  test('aliyun, beside a command that hangs', async (t) => {
    const mock = adopt(t, await startAliyun([{ address: SERVER, tag: 'role=consul' }]))
    const key = `access_key_id=${ALIYUN.id} access_key_secret=${ALIYUN.secret}`
    // Ends with the agent, even when that is killed.
    const hang = write('hang', '#!/bin/sh\nwhile kill -0 $PPID; do sleep 1; done')
    await assertJoinsThrough('aliyun', [
      `exec=${hang}`,
      `provider=aliyun ${mock.args} ${key} tag_key=role tag_value=consul`,
    ])
  })

  test("k8s, with a credential plugin; the annotated gossip port is not used for auto-encrypt's RPC", async (t) => {
    const mock = adopt(t, await startK8s({ default: [k8sPod(SERVER, { port: String(ports.serfLan) })] }))
    write(
      'plugin',
      `#!/bin/sh\necho "$KUBERNETES_EXEC_INFO" | grep -q "$1" && echo "{\\"status\\": {\\"token\\": \\"$T\\"}}"`,
    )
    const apiVersion = 'client.authentication.k8s.io/v1'
    const exec = { apiVersion, command: './plugin', args: [apiVersion], env: [{ name: 'T', value: K8S.token }] }
    await assertJoinsThrough('k8s', [
      `provider=k8s kubeconfig=${write('kubeconfig', kubeconfig(mock.cluster, { exec }))}`,
    ])
  })

  test('auto_config.server_addresses', async () => {
    const jwt = new SignJWT({}).setProtectedHeader({ alg: 'ES256' }).setIssuedAt().setExpirationTime('1h')
    const server_addresses = [`exec=${write('servers', `#!/bin/sh\necho ${SERVER}:${ports.server}`)} -p s3same`]
    const auto_config = { enabled: true, intro_token: await jwt.sign(introKeys.privateKey), server_addresses }
    await assertJoins('configured', await start('configured', { auto_config }))
  })

  test('retry_join_wan', async () => {
    await startServer('dc2', { retry_join_wan: [`exec=echo ${SERVER}`] })
    await until('dc2', async () => (await server.http('GET', '/v1/catalog/datacenters')).body.includes('dc2'))
  })
})
