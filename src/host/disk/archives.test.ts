/** Archives in a real data directory. */
import assert from 'node:assert/strict'
import { createReadStream } from 'node:fs'
import { mkdtemp, readdir, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { silentLog } from '../../base/logging/log.ts'
import { decryptBackup } from '../backup/envelope.ts'
import { readKeyFile } from '../encryption/key-file.ts'
import { openDisk } from './disk.ts'

async function* content(fails: boolean): AsyncGenerator<Uint8Array> {
  yield Buffer.from('secret')
  if (fails) throw new Error('broken')
}

test('an archive is private, encrypted with the current key, and whole or absent', async (t) => {
  const root = await mkdtemp(join(tmpdir(), 'archives-'))
  const encryption = { keyFile: join(root, 'key'), enabled: true }
  await writeFile(encryption.keyFile, Buffer.alloc(32, 1).toString('base64'))
  const disk = await openDisk(join(root, 'data'), silentLog, encryption)
  t.after(() => disk.close().then(() => rm(root, { recursive: true })))
  await writeFile(encryption.keyFile, Buffer.alloc(32, 2).toString('base64'))
  await disk.changeKeys!(encryption)
  await disk.writeArchive('set-aside/consul-1.snap', content(false))
  await assert.rejects(disk.writeArchive('set-aside/consul-2.snap', content(true)), /broken/)
  assert.deepEqual(await readdir(join(root, 'data/set-aside')), ['consul-1.snap'])
  const path = join(root, 'data/set-aside/consul-1.snap')
  assert.equal((await stat(path)).mode & 0o777, 0o600)
  assert.equal(await text(decryptBackup(await readKeyFile(encryption.keyFile), createReadStream(path))), 'secret')
})
