/** One backup into folders: what it leaves there when it succeeds, fails or is cancelled. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import * as fs from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { type TestContext, test } from 'node:test'
import { silentLog } from '../../../base/logging/log.ts'
import { seededRandom } from '../../../base/random.ts'
import { decryptBackup } from '../../../host/backup/envelope.ts'
import { readKeyFile } from '../../../host/encryption/key-file.ts'
import { nodeHost } from '../../../host/node.ts'
import { anArchive, backupsFor, chunksOf } from './take.testing.ts'

const OLD = 'consul-1000000000000000000.snap'
const archive = await anArchive(600_000)

function folderWith(t: TestContext, ...names: string[]): string {
  const folder = fs.mkdtempSync(join(tmpdir(), 'proconsul-backup-'))
  t.after(() => fs.rmSync(folder, { recursive: true }))
  for (const name of names) fs.writeFileSync(join(folder, name), 'old')
  return folder
}
const list = (folder: string) => fs.readdirSync(folder).sort()
const inFolder = (path: string, retain = 1) => ({ local_storage: { path }, snapshot: { retain } })

let clock = 1_767_225_600_000
/** Takes each backup as a new process does. @returns their names */
async function inTurn(block: Parameters<typeof backupsFor>[0], archives: Buffer[]): Promise<string[]> {
  const host = { ...nodeHost(silentLog), date: () => ++clock }
  const names: string[] = []
  for (const each of archives) {
    const { saved, errors } = await backupsFor(block, each, { host })()
    assert.deepEqual(errors, [])
    names.push(basename(saved!.Locations[0]!))
  }
  return names
}

test('a backup is the archive, in a private file in a folder that is created', async (t) => {
  const path = join(folderWith(t), 'a', 'b')
  const { saved, errors } = await backupsFor(inFolder(path), archive)()
  assert.deepEqual(errors, [])
  const file = join(path, `consul-${saved!.ID}.snap`)
  assert.deepEqual([saved!.Locations, saved!.Bytes, saved!.Index], [[file], archive.length, 7])
  assert.deepEqual(list(path), [basename(file)])
  assert.ok(fs.readFileSync(file).equals(archive))
  assert.deepEqual([fs.statSync(file).mode & 0o777, fs.statSync(path).mode & 0o777], [0o600, 0o700])
})

test('the retention keeps the newest backups, and everything that is not a backup', async (t) => {
  const foreign = ['consul-20240101.snap', `${OLD}.bak`, 'notes.txt', `x${OLD}`]
  const path = folderWith(t, OLD, ...foreign)
  const others = ['consul-1000000000000000001.snap', 'consul-1000000000000000002.snap']
  fs.mkdirSync(join(path, others[0]!))
  fs.symlinkSync('notes.txt', join(path, others[1]!))
  const take = backupsFor(inFolder(path, 2), archive)
  const names: string[] = []
  for (let i = 0; i < 3; i++) names.push(basename((await take()).saved!.Locations[0]!))
  assert.deepEqual(list(path), [...foreign, ...others, ...names.slice(1)].sort())
})

for (const isEncrypted of [false, true]) {
  test(`${isEncrypted ? 'encrypted' : 'plain'} backups of other data are neither deleted nor counted`, async (t) => {
    const [path, key_file] = [folderWith(t), join(folderWith(t), 'key')]
    fs.writeFileSync(key_file, randomBytes(32).toString('base64'))
    const block = { ...inFolder(path, 2), ...(isEncrypted && { encryption: { key_file } }) }
    const [real, empty] = [await anArchive(), await anArchive(1, 'e'.repeat(16))]
    const names = await inTurn(block, [real, real, empty, empty, empty])
    assert.deepEqual(list(path), names.toSpliced(2, 1))
    const restored = await inTurn(block, [real])
    assert.deepEqual(list(path), [names[1], names[3], names[4], ...restored])
  })
}

test('a backup is kept for as long as the key file lacks its key', async (t) => {
  const [path, key_file] = [folderWith(t), join(folderWith(t), 'key')]
  const [first, second] = [randomBytes(32).toString('base64'), randomBytes(32).toString('base64')]
  const counts: number[] = []
  for (const keys of [first, second, `${second}\n${first}`]) {
    fs.writeFileSync(key_file, keys)
    await inTurn({ ...inFolder(path), encryption: { key_file } }, [await anArchive()])
    counts.push(list(path).length)
  }
  assert.deepEqual(counts, [1, 2, 1])
})

test('of the backups without a data ID, an upgraded cluster deletes only its own', async (t) => {
  const path = folderWith(t)
  const ofConsul = fs.readFileSync(new URL('../../../wire/archive/testdata/snapshot-1.16.4.tar.gz', import.meta.url))
  const names = await inTurn(inFolder(path), [ofConsul, ofConsul, await anArchive(1, ''), await anArchive()])
  assert.deepEqual(list(path), [names[1], names[3]])
})

test('writers that start in the same millisecond neither share a name nor delete the newest backup', async (t) => {
  const path = folderWith(t, OLD)
  const writers = [1, 2, 3].map((seed) => {
    const host = { ...nodeHost(silentLog), date: () => 1_767_225_600_000, random: seededRandom(seed) }
    return backupsFor(inFolder(path), archive, { host })
  })
  const names = (await Promise.all(writers.map((take) => take()))).map(({ saved }) => `consul-${saved?.ID}.snap`)
  assert.equal(new Set(names).size, 3)
  assert.equal(list(path).at(-1), names.sort().at(-1))
})

test('a key in the place of its file is not quoted in the error', async (t) => {
  const key_file = randomBytes(32).toString('base64')
  const { errors } = await backupsFor({ ...inFolder(folderWith(t)), encryption: { key_file } }, archive)()
  assert.match(errors[0]!, /expected the path of a file, not the key itself/)
  assert.ok(!errors[0]!.includes(key_file))
})

test('a snapshot that is damaged, cut off or refused deletes nothing and leaves nothing', async (t) => {
  const flipped = Buffer.from(archive)
  flipped[5_000]! ^= 1
  async function* broken() {
    yield archive.subarray(0, 300_000)
    throw new Error('connection reset')
  }
  const cases = [
    [async () => chunksOf(flipped), /verification failed/],
    [async () => chunksOf(archive.subarray(0, -30)), /verification failed/],
    [async () => chunksOf(), /verification failed/],
    [async () => broken(), /^cannot take a snapshot: connection reset$/],
    [() => Promise.reject(new Error('No cluster leader')), /^cannot take a snapshot: No cluster leader$/],
  ] as const
  const [path, second, scratch] = [folderWith(t, OLD), folderWith(t, OLD), folderWith(t)]
  const both = {
    backup_destinations: { local: [{ path }, { path: second }] },
    snapshot: { retain: 1, local_scratch_path: scratch },
  }
  for (const block of [inFolder(path), both]) {
    for (const [source, message] of cases) {
      const snapshot = async () => ({ index: 7, archive: await source() })
      const { saved, stored, errors } = await backupsFor(block, archive, { snapshot })()
      assert.deepEqual([saved, stored, errors.length], [undefined, false, 1])
      assert.match(errors[0]!, message)
      assert.deepEqual([list(path), list(second), list(scratch)], [[OLD], [OLD], []])
    }
  }
})

test('a file that is damaged on the disk is noticed before it gets its name', async (t) => {
  const path = folderWith(t, OLD)
  async function* damaging() {
    yield archive
    fs.writeFileSync(join(path, list(path)[0]!), 'damage', { flag: 'r+' })
  }
  const snapshot = async () => ({ index: 7, archive: damaging() })
  assert.match((await backupsFor(inFolder(path), archive, { snapshot })()).errors[0]!, /verification failed/)
  assert.deepEqual(list(path), [OLD])
})

test('a file system that cannot fsync directories stores backups, but an I/O error there deletes nothing', async (t) => {
  const path = folderWith(t, OLD)
  const handle = await open(join(path, OLD))
  await handle.close()
  let code = 'EIO'
  t.mock.method(Object.getPrototypeOf(handle), 'sync', async function (this: FileHandle) {
    if ((await this.stat()).isDirectory()) throw Object.assign(new Error(code), { code })
  })
  const take = backupsFor(inFolder(path), archive)
  const failed = await take()
  assert.deepEqual([failed.saved, failed.stored, list(path)[0], list(path).length], [undefined, true, OLD, 2])
  code = 'EINVAL'
  const created = await backupsFor(inFolder(join(folderWith(t), 'new')), archive)()
  const { saved, errors } = await take()
  assert.deepEqual([created.errors, errors, list(path)], [[], [], [`consul-${saved?.ID}.snap`]])
})

test('cancelling ends the request for the snapshot, and leaves nothing', async (t) => {
  const path = folderWith(t, OLD)
  const cancel = new AbortController()
  let request: AbortSignal | undefined
  async function* endless() {
    for (yield archive; ; yield archive) cancel.abort()
  }
  const snapshot = async (signal: AbortSignal) => {
    request = signal
    return { index: 7, archive: endless() }
  }
  assert.equal((await backupsFor(inFolder(path), archive, { snapshot, signal: cancel.signal })()).saved, undefined)
  assert.deepEqual([list(path), request?.aborted], [[OLD], true])
})

test('partial files are removed once their writer is gone, and not before', async (t) => {
  const path = folderWith(t)
  let own = ''
  async function* observed() {
    own = list(path)[0]!
    yield archive
  }
  await backupsFor(inFolder(path), archive, { snapshot: async () => ({ index: 7, archive: observed() }) })()
  const of = (pid: number) => own.replace(/-\d+\.partial$/, `-${pid}.partial`)
  const elsewhere = (id: number) => `.consul-${id}.snap.00000000-1.partial`
  const [running, exited] = [of(process.ppid), of(spawnSync('true').pid)]
  for (const name of [own, running, exited, elsewhere(1), elsewhere(2), '.other.partial']) {
    fs.writeFileSync(join(path, name), '')
  }
  for (const name of [elsewhere(2), '.other.partial']) fs.utimesSync(join(path, name), 0, 0)
  const { saved } = await backupsFor(inFolder(path), archive)()
  assert.deepEqual(list(path), [running, elsewhere(1), '.other.partial', `consul-${saved!.ID}.snap`].sort())
})

test('a destination that fails keeps neither the other from its backup nor from its retention', async (t) => {
  const [good, parent] = [folderWith(t, OLD), folderWith(t, 'file')]
  const local = [{ path: join(parent, 'file', 'below') }, { path: good }]
  const { saved, errors } = await backupsFor({ backup_destinations: { local }, snapshot: { retain: 1 } }, archive)()
  assert.deepEqual(errors, [`cannot save to ${local[0]!.path}: not a directory`])
  assert.deepEqual(saved!.Locations, [join(good, ...list(good))])
  assert.ok(fs.readFileSync(saved!.Locations[0]!).equals(archive))
})

test('backups use the first key of the file as it is then, and are never written in plaintext instead', async (t) => {
  const [path, key_file] = [folderWith(t), join(folderWith(t), 'key')]
  const take = backupsFor({ ...inFolder(path, 0), encryption: { key_file } }, archive)
  assert.match((await take()).errors[0]!, /^cannot encrypt the backup: encryption key file .*: no such file$/)
  assert.deepEqual(list(path), [])
  let text = ''
  for (let i = 0; i < 2; i++) {
    text = `${randomBytes(32).toString('base64')}\n${text}`
    fs.writeFileSync(key_file, text)
    const { saved } = await take()
    const bytes = fs.readFileSync(saved!.Locations[0]!)
    assert.ok(saved!.Encrypted && !bytes.includes(archive.subarray(1_000, 1_016)))
    const [first] = await readKeyFile(key_file)
    assert.ok((await buffer(decryptBackup([first!], chunksOf(bytes)))).equals(archive))
  }
})
