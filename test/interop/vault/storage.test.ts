/** Two Vault nodes with a secured datacenter of three servers as their HA storage and service registry. */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { queryDns } from '../../support/dns-client.ts'
import type { Mesh } from '../../support/envoy.ts'
import { startHttpsDatacenter } from '../../support/https-datacenter.ts'
import { makeUntil } from '../../support/until.ts'
import { NO_VAULT, startVaultNode, type VaultServer } from '../../support/vault.ts'

/** As in docs/guides/integrations.md. */
const VAULT_RULES = `
  key_prefix "vault/" { policy = "write" }
  service "vault" { policy = "write" }
  session_prefix "dc1-client" { policy = "write" }`
const DNS_RULES = 'service "vault" { policy = "read" }\nnode_prefix "" { policy = "read" }'
const ANONYMOUS = '00000000-0000-0000-0000-000000000002'
const NOT_LONG = process.env.PROCONSUL_LONG_TESTS === undefined && 'needs PROCONSUL_LONG_TESTS=1'

suite('Vault with Consul storage', { timeout: 600_000, skip: NO_VAULT }, () => {
  let mesh: Mesh
  let config: object
  let credentials: { keys: string[]; root_token: string }
  let active: VaultServer
  let standby: VaultServer
  const nodes: VaultServer[] = []
  const until = makeUntil(180_000, () => nodes.map((node) => node.output().slice(-4_000)).join('\nVault:\n'))

  async function startNode(): Promise<VaultServer> {
    const node = await startVaultNode(config)
    nodes.push(node)
    return node
  }

  async function unseal(node: VaultServer): Promise<void> {
    node.token = credentials.root_token
    await node.api('PUT', 'sys/unseal', { key: credentials.keys[0] })
  }

  /** Waits until `TAG.vault.service.consul` resolves to exactly these nodes. */
  const resolves = (tag: string, ...expected: VaultServer[]) =>
    until(`DNS has ${expected.length} ${tag} nodes`, async () => {
      const { answers = [] } = await queryDns(mesh.client.ports.dns, `${tag}.vault.service.consul`, 'SRV')
      const ports = answers.flatMap((answer) => (answer.type === 'SRV' ? answer.data.port : []))
      return ports.join() === expected.map(({ address }) => new URL(address).port).join()
    })

  const lockHolder = async () =>
    (await mesh.client.must<[{ Session?: string }]>('GET', '/v1/kv/vault/core/lock'))[0].Session
  const read = async (node: VaultServer, name: string) => (await node.api('GET', `secret/${name}`)).data.value
  /** Retries, since a write fails if Consul's leader changes while it is in flight. */
  const write = (node: VaultServer, name: string, value: string) =>
    until(`Vault stores ${name}`, async () => !!(await node.api('PUT', `secret/${name}`, { value })))

  before(async () => {
    const datacenter = await startHttpsDatacenter(3)
    mesh = datacenter.mesh
    await mesh.client.must('PUT', '/v1/acl/policy', { Name: 'dns', Rules: DNS_RULES })
    await mesh.client.must('PUT', `/v1/acl/token/${ANONYMOUS}`, { Policies: [{ Name: 'dns' }] })
    const token = await mesh.token({ rules: VAULT_RULES })
    const consul = { address: datacenter.address, scheme: 'https', tls_ca_file: datacenter.caFile, token }
    config = {
      // With the default TTL of 15 s, a busy machine could cause a failover.
      storage: { consul: { ...consul, consistency_mode: 'strong', session_ttl: '40s' } },
      service_registration: { consul },
    }
    active = await startNode()
    standby = await startNode()
  })
  after(async () => {
    await Promise.all(nodes.map((node) => node.stop()))
    await mesh?.stop()
  })

  test('sealed nodes register as critical', async () => {
    await until('both nodes are critical', async () => {
      const checks = await mesh.client.must<{ Status: string }[]>('GET', '/v1/health/checks/vault')
      return checks.map(({ Status }) => Status).join() === 'critical,critical'
    })
  })

  test('the first unsealed node takes the lock, and the second forwards requests to it', async () => {
    credentials = await active.api('PUT', 'sys/init', { secret_shares: 1, secret_threshold: 1 })
    await unseal(active)
    await until('Vault is active', async () => !!(await active.api('GET', 'sys/mounts')))
    await unseal(standby)
    await Promise.all([resolves('active', active), resolves('standby', standby)])
    await active.api('POST', 'sys/mounts/secret', { type: 'kv' })
    await write(standby, 'first', 'one')
    assert.equal(await read(active, 'first'), 'one')
    assert.deepEqual((await active.api('GET', 'secret?list=true')).data, { keys: ['first'] })
  })

  test('a value over the size limit is refused with the reason', async () => {
    await assert.rejects(
      active.api('PUT', 'secret/large', { value: 'x'.repeat(600_000) }),
      /too large, max size: 524288/,
    )
  })

  test('the active node keeps its lock when the Consul leader hands over and is killed', async () => {
    const session = await lockHolder()
    assert.ok(session)
    const leader = await mesh.leader()
    await mesh.until('another server leads', async () => {
      if ((await mesh.leader()) !== leader) return true
      return !(await mesh.client.must('POST', '/v1/operator/raft/transfer-leader'))
    })
    await leader.agent.kill('SIGKILL')
    await write(active, 'second', 'two')
    assert.equal(await read(standby, 'second'), 'two')
    assert.equal(await lockHolder(), session)
    if (!NOT_LONG) await leader.restart('SIGKILL')
  })

  test('the standby takes over when the active node stops', async () => {
    const session = await lockHolder()
    await active.stop('SIGTERM')
    active = standby
    await Promise.all([resolves('active', active), resolves('standby')])
    await write(active, 'third', 'three')
    assert.deepEqual([await read(active, 'first'), await read(active, 'second')], ['one', 'two'])
    assert.notEqual(await lockHolder(), session)
  })

  test('the active node keeps its lock when the Consul leader crashes', { skip: NOT_LONG }, async () => {
    const session = await lockHolder()
    await (await mesh.leader()).agent.kill('SIGKILL')
    await write(active, 'fourth', 'four')
    assert.equal(await lockHolder(), session)
  })

  test("the standby takes over when a crashed node's session expires", { skip: NOT_LONG }, async () => {
    standby = await startNode()
    await unseal(standby)
    await resolves('standby', standby)
    await active.stop()
    await resolves('active', standby)
    await write(standby, 'fifth', 'five')
    assert.equal(await read(standby, 'third'), 'three')
  })
})
