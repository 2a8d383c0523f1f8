import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import {
  closeSync,
  constants,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { SYSTEM_CLOCK } from '../../host/disk/hang-watch.ts'
import { withPidFile } from './pid-file.ts'

const nothing = async () => {}
const start = async () => ({ ended: nothing(), leave: nothing, reload: nothing, stop: nothing })
/** Without the deadline for a hung disk, which a busy machine could miss. */
const host = { now: SYSTEM_CLOCK.now, wake: () => () => {} }

function place(t: TestContext) {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-pid-'))
  t.after(() => rmSync(folder, { recursive: true }))
  return { folder, path: join(folder, 'pid') }
}

test('exists during the start, and is removed if that fails', async (t) => {
  const { folder, path } = place(t)
  const failing = () => Promise.reject(new Error(`saw ${readFileSync(path)}`))
  await assert.rejects(withPidFile(path, host, failing), { message: `saw ${process.pid}` })
  assert.deepEqual(readdirSync(folder), [])
})

test("a running process's file is replaced only by a start that succeeds", async (t) => {
  const { path } = place(t)
  writeFileSync(path, String(process.ppid))
  await assert.rejects(
    withPidFile(path, host, () => Promise.reject(new Error('in use'))),
    /in use/,
  )
  assert.equal(readFileSync(path, 'utf8'), String(process.ppid))
  await withPidFile(path, host, start)
  assert.equal(readFileSync(path, 'utf8'), String(process.pid))
})

test("a successor's file is not removed", async (t) => {
  const { folder, path } = place(t)
  const agent = await withPidFile(path, host, start)
  writeFileSync(path, String(process.ppid))
  await agent.stop()
  assert.deepEqual(readdirSync(folder), ['pid'])
})

test('a link and a pipe are not removed', async (t) => {
  const { folder, path } = place(t)
  symlinkSync('target', path)
  const pipe = join(folder, 'pipe')
  spawnSync('mkfifo', [pipe])
  const reader = openSync(pipe, constants.O_RDWR)
  t.after(() => closeSync(reader))
  for (const each of [path, pipe]) await (await withPidFile(each, host, start)).stop()
  assert.deepEqual(readdirSync(folder).sort(), ['pid', 'pipe'])
})
