import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { silentLog } from '../../base/log.ts'
import { memoryDisk } from '../../host/disk/memory.ts'
import { localFiles } from './files.ts'

test('files with names from older Consul versions are loaded, and stay deleted after deregistration', async () => {
  const disk = memoryDisk()
  const write = (digest: string, id: string, port: number) =>
    disk.writeFile(
      `services/${createHash(digest).update(id).digest('hex')}`,
      Buffer.from(JSON.stringify({ Token: '', Service: { ID: id, Port: port } })),
    )
  await write('md5', 'old', 1)
  await write('md5', 'both', 2)
  await write('sha256', 'both', 3)

  const files = localFiles(disk, silentLog)
  const { services } = await files.read()
  const ports = (services as { Service: { Port: number } }[]).map(({ Service }) => Service.Port)
  assert.deepEqual(ports.sort(), [1, 3])
  files.forget('services', 'old')
  await files.written()
  assert.deepEqual(
    await localFiles(disk, silentLog)
      .read()
      .then((found) => found.services),
    [{ Token: '', Service: { ID: 'both', Port: 3 } }],
  )
})

test("a failed save fails only its own request, and skips that request's other changes", async () => {
  const disk = memoryDisk()
  const writeFile: typeof disk.writeFile = (name, bytes) =>
    name.startsWith('services/') ? Promise.reject(new Error('no space')) : disk.writeFile(name, bytes)
  const files = localFiles({ ...disk, writeFile }, silentLog)
  files.save('checks', 'old', {}, 1)
  files.save('services', 'web', {}, 2)
  files.forget('checks', 'old', 2)
  files.save('checks', 'new', {}, 3)
  const outcomes = await Promise.allSettled([1, 2, 3].map((ticket) => files.written(ticket)))
  assert.deepEqual(
    outcomes.map(({ status }) => status),
    ['fulfilled', 'rejected', 'fulfilled'],
  )
  assert.equal((await disk.listFiles('checks')).length, 2)
})
