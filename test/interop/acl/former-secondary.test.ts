/** The state of a secondary datacenter gives a stranger no management token in a primary, whoever has written it. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { type AgentProcess, CONSUL, freePorts, startAgentProcess } from '../../support/process.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import { makeUntil } from '../../support/until.ts'

const ROOT = '11111111-2222-4333-8444-555555555555'
const AS_ROOT = { 'X-Consul-Token': ROOT }
const until = makeUntil(60_000)

function dataDir(t: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-secondary-'))
  t.after(() => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }))
  return folder
}

async function start(t: TestContext, folder: string, settings: string, acl: string, options: object = {}) {
  const hcl = `${settings}\nacl { enabled = true, default_policy = "deny", ${acl} }`
  const args = ['-server', '-bootstrap', '-node=s', '-bind=127.0.0.1', `-data-dir=${folder}`, `-hcl=${hcl}`]
  const agent = await startAgentProcess(args, { wait: false, ...options })
  t.after(() => agent.kill('SIGKILL'))
  const status = async () => (await agent.http('GET', '/v1/catalog/nodes?consistent').catch(() => undefined))?.status
  await until('a leader', async () => (await status()) === 200)
  return agent
}

async function assertNeedsReset(agent: AgentProcess, folder: string): Promise<void> {
  const bootstrap = () => agent.http('PUT', '/v1/acl/bootstrap')
  const refusal = await bootstrap()
  assert.equal(refusal.status, 403, refusal.body)
  writeFileSync(join(folder, 'acl-bootstrap-reset'), /reset index: (\d+)/.exec(refusal.body)![1]!)
  const { SecretID } = JSON.parse((await bootstrap()).body)
  assert.equal((await agent.http('GET', '/v1/kv/secret?raw', undefined, { 'X-Consul-Token': SecretID })).body, 'kept')
  assert.equal((await bootstrap()).status, 403)
}

const REPLICATION = {
  tokens: `enable_token_replication = true, tokens { replication = "${ROOT}" }`,
  policies: `tokens { replication = "${ROOT}" }`,
  nothing: '',
}

for (const [kind, command] of Object.entries({ Proconsul: CONSUL, Consul: process.env.REAL_CONSUL_1_16 })) {
  for (const [replicated, acl] of Object.entries(REPLICATION)) {
    const skip = kind === 'Consul' && NO_CONSUL_1_16
    test(`a secondary of ${kind} that has replicated ${replicated}`, { skip }, async (t) => {
      const primary = await start(t, dataDir(t), 'datacenter = "first"', `tokens { initial_management = "${ROOT}" }`)
      const [folder, ports] = [dataDir(t), await freePorts()]
      const joining = `datacenter = "second"\nprimary_datacenter = "first"\nretry_join_wan = ["127.0.0.1:${primary.ports.serfWan}"]`
      const secondary = await start(t, folder, joining, acl, { command, ports })
      const asRoot = (method: string, path: string, body?: string) => secondary.http(method, path, body, AS_ROOT)
      await until('a write', async () => (await asRoot('PUT', '/v1/kv/secret', 'kept')).status === 200)
      await until('replication', async () => {
        const status = JSON.parse((await asRoot('GET', '/v1/acl/replication')).body)
        return acl === '' || status[replicated === 'tokens' ? 'ReplicatedTokenIndex' : 'ReplicatedIndex'] > 0
      })
      const snapshot = await fetch(`http://127.0.0.1:${ports.http}/v1/snapshot`, { headers: AS_ROOT })
      const archive = new Uint8Array(await snapshot.arrayBuffer())
      await Promise.all([primary.kill('SIGKILL'), secondary.kill('SIGKILL')])
      if (kind === 'Proconsul')
        await assertNeedsReset(await start(t, folder, 'datacenter = "second"', '', { ports }), folder)

      const newFolder = dataDir(t)
      const fresh = await start(t, newFolder, 'datacenter = "new"', '')
      const { SecretID } = JSON.parse((await fresh.http('PUT', '/v1/acl/bootstrap')).body)
      assert.equal((await fresh.http('PUT', '/v1/snapshot', archive, { 'X-Consul-Token': SecretID })).status, 200)
      await assertNeedsReset(fresh, newFolder)
    })
  }
}
