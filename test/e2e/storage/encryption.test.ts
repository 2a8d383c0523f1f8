/** A server with an encrypted data directory: crash recovery, key rotation and plaintext snapshots. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import { CONSUL, startAgentProcess } from '../../support/process.ts'

const key = (n: number) => Buffer.alloc(32, n).toString('base64')
const SECRET = 'a value that is easily found'

test('a server with an encrypted data directory recovers, rotates its key and saves plaintext snapshots', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-encrypted-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const [keyFile, data] = [join(folder, 'keys'), join(folder, 'data')]
  const start = () =>
    startAgentProcess([
      ...['-server', '-bootstrap', '-bind=127.0.0.1', '-node=sealed', `-data-dir=${data}`, '-log-level=info'],
      `-hcl=proconsul { encryption { key_file = "${keyFile}" } }`,
    ])
  const readable = () =>
    (readdirSync(data, { recursive: true, encoding: 'utf8' }) as string[]).filter(
      (name) => statSync(join(data, name)).isFile() && readFileSync(join(data, name)).includes(SECRET),
    )

  writeFileSync(keyFile, key(1))
  let agent = await start()
  try {
    await agent.http('PUT', '/v1/kv/a', SECRET)
    await agent.http('PUT', '/v1/agent/service/register', JSON.stringify({ Name: 'web', Meta: { a: SECRET } }))
    writeFileSync(keyFile, `${key(2)}\n${key(1)}\n`)
    assert.equal((await agent.http('PUT', '/v1/agent/reload')).status, 200)
    await agent.http('PUT', '/v1/kv/b', SECRET)
    await agent.kill('SIGKILL')
    assert.deepEqual(readable(), [])

    writeFileSync(keyFile, key(2))
    agent = await start()
    assert.equal((await agent.http('GET', '/v1/kv/a?raw')).body, SECRET)
    assert.equal((await agent.http('GET', '/v1/kv/b?raw')).body, SECRET)
    const { web } = JSON.parse((await agent.http('GET', '/v1/agent/services')).body)
    assert.equal(web.Meta.a, SECRET)
    const archive = join(folder, 'archive')
    execFileSync(CONSUL, ['snapshot', 'save', `-http-addr=127.0.0.1:${agent.ports.http}`, archive])
    assert.ok(gunzipSync(readFileSync(archive)).includes(SECRET))

    const path = encodeURIComponent(SECRET)
    await agent.http('GET', `/v1/kv/${path}`)
    await agent.kill('SIGTERM')
    assert.deepEqual([readable(), readdirSync(join(data, 'callers')).length > 0], [[], true])
    agent = await start()
    assert.equal(JSON.parse((await agent.http('GET', `/v1/callers?key=${path}`)).body).Callers[0].Name, SECRET)
  } finally {
    await agent.kill('SIGKILL')
  }
})
