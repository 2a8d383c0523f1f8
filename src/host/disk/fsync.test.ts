/**
 * What a power cut would leave of the data directory. Killing a process cannot show a missing fsync, so these tests
 * record each one on the real file system: a file's content, or a directory's entries, at that moment.
 */
import assert from 'node:assert/strict'
import { fstatSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { afterEach, beforeEach, mock, suite, test } from 'node:test'
import { silentLog } from '../../base/logging/log.ts'
import type { Disk } from '../host.ts'
import { openLogFiles } from '../log/files.ts'
import { openDisk } from './disk.ts'

let root: string
let data: string
let disk: Disk
/** State at the last fsync, by inode: the path, and a file's content or a directory's entries. */
let synced: Map<number, { path: string; content: Buffer | Map<string, number> }>

/** 0 for a file that another operation has just renamed. */
const inodeOf = (path: string) => statSync(path, { throwIfNoEntry: false })?.ino ?? 0
const below = (path: string) => readdirSync(path, { recursive: true, encoding: 'utf8' }).map((name) => join(path, name))

function contentOf(path: string): Buffer | Map<string, number> {
  if (!statSync(path).isDirectory()) return readFileSync(path)
  return new Map(readdirSync(path).map((name) => [name, inodeOf(join(path, name))]))
}

/** The file or directory is synced as it is now, and so is its name in each directory above it. */
function assertDurable(path: string): void {
  assert.deepEqual(synced.get(inodeOf(path))?.content, contentOf(path), `${path} is not synced`)
  for (let at = path; at !== root; at = dirname(at)) {
    const entries = synced.get(inodeOf(dirname(at)))?.content
    const isListed = entries instanceof Map && entries.get(at.slice(dirname(at).length + 1)) === inodeOf(at)
    assert.ok(isListed, `the directory entry of ${at} is not synced`)
  }
}

/** It was also synced before it got its name, so a power cut cannot leave the name with partial content. */
function assertAtomic(path: string): void {
  assertDurable(path)
  assert.match(synced.get(inodeOf(path))!.path.slice(root.length), /\.tmp/, `${path} was renamed before it was synced`)
}

async function* chunks(text: string): AsyncGenerator<Uint8Array> {
  yield Buffer.from(text)
}

suite('is durable when its promise resolves', {
  skip: process.platform === 'win32' && 'no fsync of directories',
}, () => {
  beforeEach(async () => {
    root = mkdtempSync(join(tmpdir(), 'proconsul-fsync-'))
    data = join(root, 'new', 'data')
    synced = new Map()
    const probe = await open(root)
    const prototype: FileHandle = Object.getPrototypeOf(probe)
    await probe.close()
    const { sync } = prototype
    mock.method(prototype, 'sync', async function (this: FileHandle) {
      const { ino } = fstatSync(this.fd)
      const path = [root, ...below(root)].find((each) => inodeOf(each) === ino)!
      const content = contentOf(path)
      await sync.call(this)
      synced.set(ino, { path, content })
    })
    disk = await openDisk(data, silentLog)
  })

  afterEach(async () => {
    await disk.close()
    mock.restoreAll()
    rmSync(root, { recursive: true, force: true })
  })

  test('a small file in new directories, its replacement, and its removal', async () => {
    for (const content of ['first', 'second']) {
      await disk.writeFile('checks/state/a', Buffer.from(content))
      assertAtomic(join(data, 'checks/state/a'))
    }
    await disk.removeFile('checks/state/a')
    assertDurable(join(data, 'checks/state'))
  })

  test('a snapshot, and the removal of those that it supersedes', async () => {
    const snapshots = await disk.openSnapshots()
    const folder = join(data, 'raft/snapshots')
    await snapshots.save('2-20-1', Buffer.from('meta'), chunks('state'))
    for (const path of [join(folder, '2-20-1'), ...below(join(folder, '2-20-1'))]) assertAtomic(path)
    await snapshots.save('1-10-1', Buffer.from('meta'), chunks('older'), true)
    assert.deepEqual(readdirSync(folder), ['1-10-1'])
    assertDurable(folder)
    const received = await snapshots.receive!(chunks('restored'))
    await received.keep('3-30-1', Buffer.from('meta'))
    await received.discard()
    assertDurable(folder)
  })

  test('a new segment of the log, and the removal of one by the next start', async () => {
    await (await disk.openLog()).close()
    assertAtomic(join(data, 'raft/log.begun'))
    const folder = join(data, 'raft/log')
    const files = openLogFiles(folder)
    await files.create('0000000009.log', Buffer.from('header'), Buffer.from('pattern!'), 300_000)
    assertAtomic(join(folder, '0000000009.log'))
    await files.remove('0000000009.log')
    await files.list()
    assertDurable(folder)
  })
})
