/**
 * Data directories of every format (testdata/data-layout-*.json.br: base64 files by name) open without data loss. Each
 * has a snapshot and later log entries, and from format 2 on a service registered with the agent. Formats 1 and 2 keep
 * the state in a separate file, which is removed. So do the directory and a backup of every release (record-release.ts).
 */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { brotliDecompressSync } from 'node:zlib'
import { type AgentProcess, startAgentProcess } from '../../support/process.ts'
import { makeUntil } from '../../support/until.ts'
import { BACKUP, MANAGEMENT, SECRETS, STORED_SERVER } from './stored-server.ts'

function unpack(format: string, folder: string): void {
  const packed = readFileSync(new URL(`testdata/data-layout-${format}.json.br`, import.meta.url))
  const files = JSON.parse(brotliDecompressSync(packed).toString()) as Record<string, string>
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true })
    const bytes = Buffer.from(content, 'base64')
    const isReport = name.startsWith('checks/state/') && bytes[0] === '{'.charCodeAt(0)
    writeFileSync(join(folder, name), isReport ? withFreshExpiry(bytes) : bytes)
  }
}

/** The persisted status of a TTL check expires, so give it a fresh expiry. */
function withFreshExpiry(report: Buffer): string {
  return JSON.stringify({ ...JSON.parse(report.toString()), Expires: Math.floor(Date.now() / 1000) + 3600 })
}

/** The key of the encrypted directory. */
const KEY = Buffer.alloc(32, 3).toString('base64')

for (const format of ['1', '2', '3', '3-encrypted']) {
  test(`format ${format} opens with its keys, config entries and intentions`, async () => {
    const folder = mkdtempSync(join(tmpdir(), 'proconsul-stored-'))
    unpack(format, folder)
    const keyFile = join(folder, 'key')
    writeFileSync(keyFile, KEY)
    const agent = await startAgentProcess([
      ...['-server', '-bootstrap', '-bind=127.0.0.1', '-node=stored', `-data-dir=${folder}`, '-log-level=err'],
      ...(format === '3-encrypted' ? [`-hcl=proconsul { encryption { key_file = "${keyFile}" } }`] : []),
    ])
    try {
      const get = async (path: string) => JSON.parse((await agent.http('GET', path)).body)
      assert.deepEqual(
        (await get('/v1/kv/?recurse')).map(({ Key }: { Key: string }) => Key),
        ['a', 'b'],
      )
      const defaults = await get('/v1/config/service-defaults/web')
      assert.deepEqual([defaults.Protocol, defaults.Meta, defaults.TransparentProxy], ['http', { a: 'b' }, {}])
      const { Chain } = await get('/v1/discovery-chain/web')
      assert.equal(Chain.StartNode, 'router:web.default.default')
      const gatewayServices = await get('/v1/catalog/gateway-services/in')
      assert.deepEqual(
        gatewayServices.map(({ Service }: { Service: { Name: string } }) => Service.Name),
        // In format 1 the gateway routes to "*", meaning all mesh services, and there are none.
        format === '1' ? [] : ['web'],
      )
      assert.equal((await get('/v1/config/ingress-gateway/in')).Listeners.length, 1)
      const intentions = await get('/v1/connect/intentions')
      assert.deepEqual(
        intentions.map(({ SourceName, DestinationName }: Record<string, string>) => [SourceName, DestinationName]),
        [['api', 'web'], ...(format === '1' ? [] : [['web', 'cache']]), ['web', 'db'], ['*', 'web']],
      )
      // Intentions can be read and changed both by name and by ID.
      const { ID, Meta } = await get('/v1/connect/intentions/exact?source=api&destination=web')
      assert.deepEqual([ID, Meta], [intentions[0].ID, { k: 'v' }])
      const path = '/v1/connect/intentions/exact?source=api&destination=web'
      assert.equal((await agent.http('PUT', path, '{"Action":"allow"}')).body.trim(), 'true')
      assert.equal((await get(`/v1/connect/intentions/${ID}`)).Action, 'allow')
      const checks = Object.values(await get('/v1/agent/checks')) as { Status: string; Output: string }[]
      assert.deepEqual(
        checks.map(({ Status, Output }) => [Status, Output]),
        format === '1' ? [] : [['passing', 'fine']],
      )
      assert.deepEqual(
        readdirSync(join(folder, 'raft')).filter((name) => name.startsWith('state')),
        [],
      )
    } finally {
      await agent.kill()
      rmSync(folder, { recursive: true })
    }
  })
}

test('format 3 opens with its KV history, from the snapshot and from the log', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-stored-'))
  unpack('3-history', folder)
  const agent = await startAgentProcess([
    ...['-server', '-bootstrap', '-bind=127.0.0.1', '-node=stored', `-data-dir=${folder}`, '-log-level=err'],
  ])
  try {
    const get = async (path: string) => JSON.parse((await agent.http('GET', path)).body)
    const versions = (key: string): Promise<Record<string, string>[]> => get(`/v1/kv/${key}?history`)
    const summary = async (key: string) =>
      (await versions(key)).map(({ Value, Flags, Time }) => [Value && atob(Value), Flags, Time !== null])
    assert.deepEqual(await summary('t/a'), [
      ['second', 7, true],
      [null, 0, true],
      ['second', 7, true],
      ['first', 0, false],
    ])
    assert.deepEqual(
      [await summary('t/purged-early'), await summary('t/purged-late')],
      Array(2).fill([['rotated', 0, true]]),
    )
    const first = (await versions('t/a')).at(-1)!.ModifyIndex
    assert.equal((await agent.http('GET', `/v1/kv/t/a?raw&at=${first}`)).body, 'first')
    assert.equal((await agent.http('GET', `/v1/kv/t/?recurse&at=${first}`)).status, 410)
    assert.deepEqual(
      (await get('/v1/kv-retention')).map(({ Prefix, Versions }: Record<string, unknown>) => [Prefix, Versions]),
      [
        ['late/', 3],
        ['t/', 10],
      ],
    )
  } finally {
    await agent.kill()
    rmSync(folder, { recursive: true })
  }
})

/** What record-release.ts has written to the servers under this name. */
async function assertWritten(agent: AgentProcess, name: keyof typeof SECRETS): Promise<void> {
  const get = async (path: string, token = MANAGEMENT) =>
    JSON.parse((await agent.http('GET', `/v1/${path}`, undefined, { 'X-Consul-Token': token })).body)
  const [session] = await get(`session/node/${name}`)
  assert.partialDeepStrictEqual(await get('kv/?recurse', SECRETS[name]), [
    { Key: `${name}/key`, Value: btoa('2'), Flags: 7 },
    { Key: `${name}/lock`, Session: session.ID },
  ])
  assert.partialDeepStrictEqual(await get(`kv/${name}/key?history`), [{ Value: btoa('2') }, { Value: btoa('1') }])
  assert.equal((await get(`config/service-defaults/${name}`)).Protocol, 'http')
  assert.equal((await get(`connect/intentions/exact?source=api&destination=${name}`)).Action, 'allow')
  assert.partialDeepStrictEqual((await get(`query/${name}/execute`)).Nodes, [{ Service: { Port: 5432 } }])
}

const RELEASES = readdirSync(new URL('testdata', import.meta.url)).flatMap((file) => /\d+\.\d+\.\d+/.exec(file) ?? [])

for (const version of RELEASES) {
  test(`the directory of ${version} opens whole, and its backup is restored`, async (t) => {
    const folder = mkdtempSync(join(tmpdir(), 'proconsul-stored-'))
    unpack(version, folder)
    const backup = readFileSync(join(folder, BACKUP))
    rmSync(join(folder, BACKUP))
    const agent = await startAgentProcess([...STORED_SERVER, `-data-dir=${folder}`], { token: MANAGEMENT })
    t.after(async () => {
      await agent.kill()
      rmSync(folder, { recursive: true })
    })
    const send = (method: string, path: string, body?: Uint8Array) =>
      agent.http(method, `/v1/${path}`, body, { 'X-Consul-Token': MANAGEMENT })
    const get = async (path: string) => JSON.parse((await send('GET', path)).body)
    const names = ['early', 'late'] as const

    for (const name of names) {
      await assertWritten(agent, name)
      assert.partialDeepStrictEqual(await get('agent/services'), {
        [name]: { Port: 80 },
        [`${name}-sidecar-proxy`]: { Kind: 'connect-proxy' },
        [`${name}-socket`]: { Port: 81, SocketPath: '/run/web.sock' },
      })
      assert.partialDeepStrictEqual((await get('agent/checks'))[`service:${name}`], {
        Status: 'passing',
        Output: 'fine',
      })
    }
    const until = makeUntil(60_000, agent.output)
    await until('a certificate', async () => (await send('GET', 'agent/connect/ca/leaf/late')).status === 200)
    assert.equal((await get('connect/ca/roots')).Roots.length, 1, 'the stored CA has signed it')

    assert.equal((await send('DELETE', 'kv/late/?recurse')).status, 200)
    assert.equal((await send('PUT', 'snapshot', backup)).status, 200)
    for (const name of names) await assertWritten(agent, name)
  })
}
