/**
 * Records the fixture of a release for data-formats.test.ts: the data directory of a server that ran it, and a backup.
 *
 *   npx node --conditions=proconsul-source test/e2e/storage/record-release.ts VERSION COMMIT
 *
 * The names that start with `early` are in a Raft snapshot, and those with `late` only in the log after it.
 */
import assert from 'node:assert/strict'
import { globSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { brotliCompressSync, constants } from 'node:zlib'
import { unpackPreviousRelease } from '../../support/previous-release.ts'
import { type AgentProcess, startAgentProcess } from '../../support/process.ts'
import { makeUntil } from '../../support/until.ts'
import { BACKUP, MANAGEMENT, SECRETS, STORED_SERVER } from './stored-server.ts'

const [version, commit] = process.argv.slice(2)
assert.ok(version && commit, 'usage: record-release.ts VERSION COMMIT')
const folder = mkdtempSync(join(tmpdir(), 'proconsul-record-'))
const dataDir = join(folder, 'data')
const command = unpackPreviousRelease(join(folder, 'release'), commit)
const headers = { 'X-Consul-Token': MANAGEMENT }
let agent: AgentProcess | undefined
const until = makeUntil(120_000, () => agent?.output() ?? '')

async function start(...args: string[]): Promise<AgentProcess> {
  const all = [...STORED_SERVER, `-data-dir=${dataDir}`, '-hcl=ports { grpc_tls = -1 }', ...args]
  const started = await startAgentProcess(all, { command, token: MANAGEMENT })
  agent = started
  await until('the CA', async () => /RootCert/.test((await started.http('GET', '/v1/connect/ca/roots')).body))
  return started
}

async function write(server: AgentProcess, name: keyof typeof SECRETS): Promise<void> {
  async function send(path: string, body: unknown, method = 'PUT') {
    const response = await server.http(method, `/v1/${path}`, JSON.stringify(body), headers)
    assert.equal(response.status, 200, `${path}: ${response.body}`)
    return JSON.parse(response.body || 'null')
  }
  await send('acl/policy', { Name: name, Rules: `key_prefix "${name}/" { policy = "read" }` })
  await send('acl/role', { Name: name, Policies: [{ Name: name }] })
  await send('acl/token', { SecretID: SECRETS[name], Roles: [{ Name: name }] })
  await send(`kv-retention/${name}/?versions=5`, undefined)
  await send(`kv/${name}/key`, 1)
  await send(`kv/${name}/key?flags=7`, 2)
  await send('catalog/register', { Node: name, Address: '127.0.0.2', Service: { Service: `${name}-db`, Port: 5432 } })
  const session = await send('session/create', { Node: name, NodeChecks: [] })
  await send(`kv/${name}/lock?acquire=${session.ID}`, 3)
  await send('config', { Kind: 'service-defaults', Name: name, Protocol: 'http' })
  await send('config', { Kind: 'service-intentions', Name: name, Sources: [{ Name: 'api', Action: 'allow' }] })
  await send('query', { Name: name, Service: { Service: `${name}-db` } }, 'POST')
  await send('agent/service/register', { Name: name, Port: 80, Check: { TTL: '1h' }, Connect: { SidecarService: {} } })
  await send(`agent/check/update/service:${name}`, { Status: 'passing', Output: 'fine' })
  // A configuration file may not have both, but a request may.
  await send('agent/service/register', { Name: `${name}-socket`, Port: 81, SocketPath: '/run/web.sock' })
}

try {
  const first = await start('-hcl=raft_snapshot_threshold = 1', '-hcl=raft_snapshot_interval = "1s"')
  await write(first, 'early')
  const stats = async () => JSON.parse((await first.http('GET', '/v1/agent/self', undefined, headers)).body).Stats.raft
  const written = Number((await stats()).applied_index)
  await until('a snapshot', async () => {
    await first.http('PUT', '/v1/kv/filler', '', headers)
    return Number((await stats()).last_snapshot_index) >= written
  })
  await first.kill('SIGTERM')

  const second = await start()
  await write(second, 'late')
  const backup = await fetch(`http://127.0.0.1:${second.ports.http}/v1/snapshot`, { headers })
  assert.equal(backup.status, 200)
  const files: Record<string, string> = { [BACKUP]: Buffer.from(await backup.arrayBuffer()).toString('base64') }
  await second.kill('SIGTERM')

  for (const name of globSync('**', { cwd: dataDir }).sort()) {
    const path = join(dataDir, name)
    if (statSync(path).isFile() && !name.endsWith('RESERVE')) files[name] = readFileSync(path, 'base64')
  }
  const params = { [constants.BROTLI_PARAM_QUALITY]: 9 }
  const target = new URL(`testdata/data-layout-${version}.json.br`, import.meta.url)
  writeFileSync(target, brotliCompressSync(JSON.stringify(files), { params }))
} finally {
  await agent?.kill('SIGKILL')
  rmSync(folder, { recursive: true })
}
