/** A data directory on a read-only file system, and a snapshot restore on a full one. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { startAgentProcess } from '../../support/process.ts'
import { mountMemory, NO_MOUNTS, unmount } from '../../support/small-disk.ts'

test('a read-only data directory is rejected', async (t) => {
  const dataDir = mkdtempSync(join(tmpdir(), 'proconsul-read-only-'))
  const mounted = mountMemory(dataDir, 'ro')
  t.after(async () => {
    if (mounted) await unmount(dataDir)
    rmSync(dataDir, { recursive: true })
  })
  if (!mounted) return t.skip(NO_MOUNTS)
  const args = ['-server', '-bootstrap', '-bind=127.0.0.1', `-data-dir=${dataDir}`]
  const agent = await startAgentProcess(args, { wait: false })
  assert.equal(await agent.exited, 1)
  assert.match(agent.output(), new RegExp(`data directory "${dataDir}": the file system is read-only`))
})

test('a restore on a full disk fails without changing the state, and succeeds once there is space', {
  timeout: 180_000,
}, async (t) => {
  const mounted = mkdtempSync(join(tmpdir(), 'proconsul-full-'))
  if (!mountMemory(mounted, 'size=24m')) {
    rmSync(mounted, { recursive: true })
    return t.skip(NO_MOUNTS)
  }
  const ballast = join(mounted, 'ballast')
  const dataDir = join(mounted, 'data')
  mkdirSync(dataDir)
  const args = ['-server', '-bootstrap', '-bind=127.0.0.1', `-data-dir=${dataDir}`, '-log-level=err']
  const agent = await startAgentProcess(args).catch((error: unknown) => {
    execFileSync('umount', [mounted])
    throw error
  })
  try {
    for (let n = 0; n < 40; n++) await agent.http('PUT', `/v1/kv/big/${n}`, randomText(50_000, n))
    const saving = await fetch(`http://127.0.0.1:${agent.ports.http}/v1/snapshot`)
    const archive = new Uint8Array(await saving.arrayBuffer())
    await agent.http('PUT', '/v1/kv/later', 'x')
    fillUp(ballast)
    const failed = await agent.http('PUT', '/v1/snapshot', archive)
    assert.equal(failed.status, 500)
    assert.match(failed.body, /no space left/)
    assert.equal((await agent.http('GET', '/v1/kv/later?raw')).body, 'x')
    assert.deepEqual(
      readdirSync(join(dataDir, 'raft', 'snapshots')).filter((name) => name.endsWith('.tmp')),
      [],
    )
    rmSync(ballast)
    let restored = await agent.http('PUT', '/v1/snapshot', archive)
    // If one of the server's own writes failed meanwhile, it waits a second before retrying the disk.
    while (/no space left/.test(restored.body)) restored = await agent.http('PUT', '/v1/snapshot', archive)
    assert.equal(restored.status, 200, restored.body)
    assert.equal((await agent.http('GET', '/v1/kv/later')).status, 404)
    assert.equal((await agent.http('PUT', '/v1/kv/now', 'y')).body.trim(), 'true')
    await agent.kill('SIGKILL')
    const again = await startAgentProcess(args, { ports: agent.ports })
    try {
      assert.equal((await again.http('GET', '/v1/kv/now?raw')).body, 'y')
      assert.equal((await again.http('GET', '/v1/kv/big/39?raw')).body, randomText(50_000, 39))
    } finally {
      await again.kill()
    }
  } finally {
    await agent.kill()
    execFileSync('umount', [mounted])
    rmSync(mounted, { recursive: true, force: true })
  }
})

/** Text that compresses poorly. */
function randomText(length: number, seed: number): string {
  let state = seed + 1
  let text = ''
  while (text.length < length) {
    state = (state * 1103515245 + 12345) % 2147483648
    text += state.toString(36)
  }
  return text.slice(0, length)
}

function fillUp(path: string): void {
  try {
    for (;;) writeFileSync(path, Buffer.alloc(4096), { flag: 'a' })
  } catch (error) {
    assert.equal(error instanceof Error && 'code' in error && error.code, 'ENOSPC')
  }
}
