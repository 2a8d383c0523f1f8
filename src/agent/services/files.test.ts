import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { silentLog } from '../../base/logging/log.ts'
import { DiskHung, HUNG_MS, SYSTEM_CLOCK } from '../../host/disk/hang-watch.ts'
import { hangingDisk } from '../../host/disk/hanging.testing.ts'
import { memoryDisk } from '../../host/disk/memory.ts'
import { watchDisk } from '../../host/disk/watched-disk.ts'
import { fileName } from './file-names.ts'
import { localFiles, STATE_WAIT_MS } from './files.ts'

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

  const files = localFiles(disk, SYSTEM_CLOCK, silentLog)
  const { services } = await files.read()
  const ports = (services as { Service: { Port: number } }[]).map(({ Service }) => Service.Port)
  assert.deepEqual(ports.sort(), [1, 3])
  files.store([{ folder: 'services', id: 'old' }])
  await files.written()
  assert.deepEqual(
    await localFiles(disk, SYSTEM_CLOCK, silentLog)
      .read()
      .then((found) => found.services),
    [{ Token: '', Service: { ID: 'both', Port: 3 } }],
  )
})

test("a failed save fails only its own request, and skips that request's other changes", async () => {
  const disk = memoryDisk()
  const writeFile: typeof disk.writeFile = (name, bytes) =>
    name.startsWith('services/') ? Promise.reject(new Error('no space')) : disk.writeFile(name, bytes)
  const files = localFiles({ ...disk, writeFile }, SYSTEM_CLOCK, silentLog)
  files.store([{ folder: 'checks', id: 'old', value: {} }], 1)
  files.store(
    [
      { folder: 'services', id: 'web', value: {} },
      { folder: 'checks', id: 'old' },
    ],
    2,
  )
  files.store([{ folder: 'checks', id: 'new', value: {} }], 3)
  const outcomes = await Promise.allSettled([1, 2, 3].map((ticket) => files.written(ticket)))
  assert.deepEqual(
    outcomes.map(({ status }) => status),
    ['fulfilled', 'rejected', 'fulfilled'],
  )
  assert.equal((await disk.listFiles('checks')).length, 2)
})

test('heartbeats do not wait for a hung disk, which later gets only the newest state', async () => {
  const { disk, clock, hang, resume, pass, started } = hangingDisk()
  const files = localFiles(disk, clock, silentLog)
  const acknowledged: number[] = []
  hang()
  files.store([{ folder: 'services', id: 'web', value: {} }], 0)
  void files.written(0).then(() => acknowledged.push(0))
  for (const ticket of [1, 2, 3]) {
    files.store([{ folder: 'checks/state', id: 'ttl', value: { ticket } }], ticket)
    void files.written(ticket).then(() => acknowledged.push(ticket))
  }
  await pass(STATE_WAIT_MS)
  assert.deepEqual(acknowledged, [1, 2, 3])
  await resume()
  assert.equal(started.length, 2)
  assert.deepEqual((await files.read()).states, [{ ticket: 3 }])
})

const renewal = (id: string, n: number) => [{ folder: 'checks/state', id, value: { id, n }, isRenewal: true } as const]

test('a renewal waits for no write, and takes turns with the other changes', async () => {
  const { disk, clock, hang, resume, started } = hangingDisk()
  const files = localFiles(disk, clock, silentLog)
  hang()
  for (const [ticket, id] of ['a', 'b', 'b', 'gone'].entries()) {
    files.store(renewal(id, ticket), ticket)
    await files.written(ticket)
  }
  files.store([{ folder: 'checks/state', id: 'changed', value: {} }])
  files.store([{ folder: 'checks/state', id: 'gone' }])
  await resume()
  await files.close()
  assert.deepEqual(
    started,
    ['a', 'changed', 'b', 'gone'].map((id) => fileName('checks/state', id)),
  )
  assert.deepEqual(new Set((await files.read()).states), new Set([{ id: 'a', n: 0 }, { id: 'b', n: 2 }, {}]))
})

test('a renewal waits for the status that it repeats, and a shutdown stores it', async () => {
  const { disk, clock, hang, resume, pass } = hangingDisk()
  const files = localFiles(disk, clock, silentLog)
  const acknowledged: number[] = []
  hang()
  for (const [ticket, id] of ['running', 'queued'].entries()) {
    files.store([{ folder: 'checks/state', id, value: {} }])
    files.store(renewal(id, 1), ticket)
    void files.written(ticket).then(() => acknowledged.push(ticket))
  }
  await pass(STATE_WAIT_MS - 1)
  assert.deepEqual(acknowledged, [])
  await Promise.all([files.close(), resume()])
  assert.deepEqual(acknowledged, [0, 1])
  assert.deepEqual(
    new Set((await files.read()).states),
    new Set([
      { id: 'running', n: 1 },
      { id: 'queued', n: 1 },
    ]),
  )
})

test('a state that is saved after its removal is kept', async () => {
  const files = localFiles(memoryDisk(), SYSTEM_CLOCK, silentLog)
  files.store([{ folder: 'checks/state', id: 'ttl', value: { n: 1 } }])
  files.store([{ folder: 'checks/state', id: 'ttl' }])
  files.store([{ folder: 'checks/state', id: 'ttl', value: { n: 2 } }])
  await files.close()
  assert.deepEqual((await files.read()).states, [{ n: 2 }])
})

test('requests fail while the disk hangs, and their net change is stored when it returns', async () => {
  const { disk, clock, hang, resume, pass, started } = hangingDisk()
  const watched = watchDisk(disk, '/data', clock, silentLog)
  watched.enforceDeadlines()
  const files = localFiles(watched, clock, silentLog)
  function store(id: string, value?: object): Promise<void> {
    files.store(
      [
        { folder: 'services', id, value },
        { folder: 'checks', id, value },
      ],
      1,
    )
    return files.written(1)
  }
  await store('old', {})
  hang()
  await Promise.all([assert.rejects(store('new', {}), DiskHung), assert.rejects(store('old'), DiskHung), pass(HUNG_MS)])
  for (let n = 0; n < 100; n++) await assert.rejects(store('new', { n }), DiskHung)
  await resume()
  assert.deepEqual(await files.read(), { services: [{ n: 99 }], checks: [{ n: 99 }], states: [], configs: [] })
  assert.ok(started.length < 20)
})
