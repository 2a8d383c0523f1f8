/** The memory of deleted KV values returns to the operating system, without further requests. */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { startAgentProcess } from '../../support/process.ts'
import { makeUntil } from '../../support/until.ts'

const until = makeUntil(180_000)
const MB = 1 << 20
const ROUND_BYTES = 24 * MB
const TXN_BYTES = 300_000
/** The log that a server may keep, the surviving keys, and what the first requests have compiled. */
const KEPT_BYTES_MAX = 110 * MB

test('values of growing sizes, of which a few survive', { timeout: 600_000 }, async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-memory-'))
  t.after(() => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }))
  const agent = await startAgentProcess([
    ...['-server', '-bootstrap', '-bind=127.0.0.1', `-data-dir=${folder}`],
    '-hcl=proconsul { read_workers { min = 1, max = 1 } }',
  ])
  const residentBytes = () =>
    1024 * Number(/^RssAnon:\s*(\d+)/m.exec(readFileSync(`/proc/${agent.child.pid}/status`, 'utf8'))![1])
  try {
    await agent.printed(/started read worker/)
    const before = residentBytes()
    for (let round = 0, n = 0; round < 12; round++) {
      const bytes = Math.round(4000 * 1.26 ** round)
      const Value = btoa('x'.repeat(bytes))
      const set = () => ({ KV: { Verb: 'set', Key: `${++n % 50 === 0 ? 'kept' : 'gone'}/${n}`, Value } })
      for (let written = 0; written < ROUND_BYTES; written += TXN_BYTES) {
        const operations = Array.from({ length: Math.floor(TXN_BYTES / bytes) }, set)
        assert.equal((await agent.http('PUT', '/v1/txn', JSON.stringify(operations))).status, 200)
      }
      assert.equal((await agent.http('DELETE', '/v1/kv/gone/?recurse')).status, 200)
    }
    await until('the memory has been returned', async () => residentBytes() < before + KEPT_BYTES_MAX)
    t.diagnostic(`${Math.round(before / MB)} MB before, ${Math.round(residentBytes() / MB)} MB after`)
    assert.equal((await agent.http('GET', '/v1/kv/kept/50?raw')).body, 'x'.repeat(4000))
  } finally {
    await agent.kill()
  }
})
