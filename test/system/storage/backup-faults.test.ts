/** A snapshot agent that is killed or stopped in the middle of a backup, or whose disk is full. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { anArchive } from '../../../src/agent/server/backup/take.testing.ts'
import { filesIn, startSnapshotAgent } from '../../support/backups.ts'
import { runCommand } from '../../support/process.ts'
import { mountMemory, NO_MOUNTS, unmount } from '../../support/small-disk.ts'
import { makeUntil } from '../../support/until.ts'

const archive = await anArchive(600_000)
const until = makeUntil(60_000)

/** Serves the archive, or only its first half to a request that is `?stale`. @returns the flags for one backup */
async function setUp(t: TestContext, folder: string): Promise<string[]> {
  const server = createServer(({ url }, response) => {
    if (url!.includes('stale')) response.write(archive.subarray(0, archive.length / 2))
    else response.end(archive)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`
  return [`-http-addr=${address}`, '-interval=0', '-retain=1', `-local-path=${folder}`]
}

test('a stop removes the partial file, and after a crash the next backup does', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-backups-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const flags = await setUp(t, folder)
  assert.equal((await runCommand(['snapshot', 'agent', ...flags])).code, 0)
  const [good] = filesIn(folder)
  async function interrupt(signal: NodeJS.Signals) {
    const agent = startSnapshotAgent([...flags, '-stale'])
    t.after(() => agent.kill('SIGKILL'))
    const hasBegun = (name: string) => name !== good && statSync(join(folder, name)).size > 0
    await until('a partial file', async () => filesIn(folder).some(hasBegun))
    return agent.kill(signal)
  }
  assert.deepEqual([await interrupt('SIGTERM'), filesIn(folder)], [1, [good]])
  await interrupt('SIGKILL')
  assert.deepEqual(
    filesIn(folder).map((name) => name.endsWith('.partial') || name),
    [true, good],
  )
  assert.equal((await runCommand(['snapshot', 'agent', ...flags])).code, 0)
  const [next, ...others] = filesIn(folder)
  assert.ok(next! > good! && readFileSync(join(folder, next!)).equals(archive))
  assert.deepEqual(others, [])
})

test('a full disk keeps the last good backup, and nothing else', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-backups-'))
  const isMounted = mountMemory(folder, 'size=1m')
  t.after(async () => {
    if (isMounted) await unmount(folder)
    rmSync(folder, { recursive: true })
  })
  if (!isMounted) return t.skip(NO_MOUNTS)
  const flags = await setUp(t, folder)
  assert.equal((await runCommand(['snapshot', 'agent', ...flags])).code, 0)
  const [good] = filesIn(folder)
  const { code, stderr } = await runCommand(['snapshot', 'agent', ...flags])
  assert.deepEqual([code, filesIn(folder)], [1, [good]])
  assert.match(stderr, /cannot save to .*: no space left on device/)
  assert.ok(readFileSync(join(folder, good!)).equals(archive))
})
