/** A client agent with `auto_encrypt` that starts while the servers issue no certificate. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { makeTestCa, serverNames, writeAll } from '../../support/certificates.ts'
import { queryDns } from '../../support/dns-client.ts'
import { EnrolledCluster } from '../../support/enrolled.ts'
import { type AgentProcess, freePorts, startAgentProcess } from '../../support/process.ts'
import { makeUntil } from '../../support/until.ts'

test('it starts with its stored certificate unless it is refused, and replaces that in a cluster with another CA', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-auto-encrypt-'))
  const agents: AgentProcess[] = []
  t.after(async () => {
    await Promise.all(agents.map((agent) => agent.kill()))
    rmSync(folder, { recursive: true })
  })
  const ca = await makeTestCa()
  const { cert, key } = await ca.issue(serverNames())
  const files = writeAll(folder, { ca_file: ca.cert, cert_file: cert, key_file: key })
  const [serverPorts, clientPorts] = [await freePorts(), await freePorts()]
  const verify = { verify_outgoing: true, verify_server_hostname: true }

  async function start(name: string, settings: object, ports: typeof serverPorts): Promise<AgentProcess> {
    const path = join(folder, `${name}.json`)
    writeFileSync(path, JSON.stringify({ data_dir: join(folder, name), bind_addr: '127.0.0.1', ...settings }))
    agents.push(await startAgentProcess([`-config-file=${path}`], { ports, wait: false }))
    return agents.at(-1)!
  }
  const asServer = { node_name: 'server', server: true, bootstrap: true, auto_encrypt: { allow_tls: true } }
  const ofServer = { ...asServer, ...files, ...verify, verify_incoming: true, performance: { raft_multiplier: 1 } }
  const retry = { retry_join: [`127.0.0.1:${serverPorts.serfLan}`], retry_interval: '300ms' }
  const ofClient = { node_name: 'client', ca_file: files.ca_file, ...verify, ...retry, auto_encrypt: { tls: true } }
  const startClient = () => start('client', ofClient, { ...clientPorts, server: serverPorts.server })
  const until = makeUntil(60_000, () => agents.map((agent) => agent.output()).join('\n'))
  const succeeds = (agent: AgentProcess, method: string, path: string) =>
    until(path, async () => (await agent.http(method, path).catch(() => undefined))?.status === 200)

  const [server, first] = [await start('server', ofServer, serverPorts), await startClient()]
  await succeeds(first, 'PUT', '/v1/kv/a')
  await first.kill()
  await server.kill()
  assert.equal(statSync(join(folder, 'client', 'auto-encrypt')).mode & 0o777, 0o600)

  const client = await startClient()
  await client.printed(/using the stored one/)
  await succeeds(client, 'GET', '/v1/agent/self')

  const rebuilt = await start('rebuilt', ofServer, serverPorts)
  await client.printed(/replaced the stored certificate/)
  await succeeds(client, 'PUT', '/v1/kv/a')
  await client.kill()
  await rebuilt.kill()

  const acl = { enabled: true, default_policy: 'deny' }
  const denying = await start('denying', { ...ofServer, acl }, serverPorts)
  await denying.printed(/initialized primary datacenter CA/)
  const refused = await startClient()
  await refused.printed(/has refused this agent/)
  await assert.rejects(refused.http('GET', '/v1/agent/self'))
})

test('an enrolled agent that restarts while there is no leader answers DNS', { timeout: 300_000 }, async (t) => {
  const cluster = new EnrolledCluster()
  t.after(() => cluster.stop())
  const server = await cluster.init()
  const [second, client] = [await cluster.add('server-2', 'server'), await cluster.add('client', 'client')]
  const peers = async () => (await cluster.http(server, 'GET', '/v1/operator/raft/configuration')).body
  await cluster.until('two voters', async () => (await peers()).match(/"Voter":true/g)?.length === 2)
  await second.kill()
  await cluster.until('no leader', async () => (await cluster.http(server, 'GET', '/v1/status/leader')).body.length < 4)
  await client.kill()
  await client.launch().printed(/using the stored one/)
  await cluster.until('an answer', async () => {
    const response = await queryDns(client.ports.dns, 'server-1.node.consul').catch(() => undefined)
    return response?.answers?.length === 1
  })
  await second.start()
  await client.process!.printed(/replaced the stored certificate/)
})
