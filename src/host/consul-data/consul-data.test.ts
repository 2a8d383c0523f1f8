import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, openSync, readFileSync, rmSync, truncateSync, writeFileSync, writeSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, beforeEach, suite, test } from 'node:test'
import { seededRandom } from '../../base/random.ts'
import { DiskError } from '../disk/error.ts'
import { STORED, unpackConsulData } from './consul-data.testing.ts'
import { openConsulData } from './consul-data.ts'
import { Crc64 } from './crc64.ts'
import { isLocked } from './in-use.ts'
import { openRaftDb } from './raft-db.ts'
import { openRaftWal } from './raft-wal.ts'

const root = mkdtempSync(join(tmpdir(), 'proconsul-consul-data-'))
after(() => rmSync(root, { recursive: true, force: true }))
const folder = join(root, 'data')
const db = join(folder, 'raft/raft.db')
beforeEach(() => {
  rmSync(folder, { recursive: true, force: true })
  unpackConsulData(folder)
})

function read() {
  const log = openRaftDb(db)
  try {
    return { ...log, entries: [...log.entries()] }
  } finally {
    log.close()
  }
}

suite("a Consul server's BoltDB raft log", () => {
  test('is read completely', () => {
    const { hardState, first, last, entries } = read()
    assert.deepEqual(hardState, { term: 2, votedTerm: 2, votedFor: '127.0.0.1:21300', floor: null })
    assert.deepEqual([first, last, entries.length], [STORED.first, STORED.last, STORED.last - STORED.first + 1])
    assert.deepEqual(new Set(entries.map(({ term }) => term)), new Set([2]))
    const large = entries.find(({ data }) => data.length > 20_000)!
    assert.ok(Buffer.from(large.data).includes('x'.repeat(20_000)))
  })

  test('falls back to the previous transaction after a torn meta page', () => {
    const { last } = read()
    const bytes = readFileSync(db)
    const txn = (at: number) => bytes.readUInt32LE(at + 64)
    const newest = txn(0) > txn(4096) ? 0 : 4096
    writeFileSync(db, bytes.fill(7, newest + 40, newest + 60))
    assert.ok([last, last - 1].includes(read().last))
    writeFileSync(db, bytes.fill(7, 0, 8192))
    assert.throws(read, { kind: 'corrupt', message: new RegExp(`"${db}": invalid meta pages`) })
  })

  test('terminates on any corruption, with errors that name the file', () => {
    const random = seededRandom(5)
    const good = readFileSync(db)
    let rejected = 0
    for (let round = 0; round < 200; round++) {
      const bad = Buffer.from(good)
      const at = 8192 + random.int(bad.length - 8192)
      // Corrupt a page header or a random offset.
      const where = round % 2 === 0 ? at - (at % 4096) + (at % 64) : at
      if (round % 5 === 0) bad.copy(bad, at - (at % 4096), 8192, 8192 + 4096)
      else bad.fill(random.int(256), where, where + 1 + random.int(8))
      writeFileSync(db, round % 7 === 0 ? bad.subarray(0, at) : bad)
      try {
        read()
      } catch (error) {
        assert.ok(error instanceof DiskError && error.message.includes(db), String(error))
        rejected++
      }
    }
    assert.ok(rejected > 50, `${rejected} were rejected`)
  })
})

suite("a Consul server's raft-wal log", () => {
  const wal = join(folder, 'raft/wal')
  const tail = join(wal, '00000000000000000115-0000000000000002.wal')
  beforeEach(() => unpackConsulData(folder, 'wal-1.16.4'))

  function readWal() {
    const log = openRaftWal(wal)
    return { ...log, entries: [...log.entries()] }
  }

  test('is read completely', () => {
    const { hardState, first, last, entries } = readWal()
    assert.deepEqual(hardState, { term: 2, votedTerm: 2, votedFor: '127.0.0.1:21300', floor: null })
    assert.deepEqual([first, last, entries.length], [77, 149, 73])
    assert.ok(Buffer.from(entries.at(-1)!.data).includes('late9'))
    assert.ok(Buffer.from(entries[0]!.data).includes('x'.repeat(20_000)))
  })

  test('ignores a torn last write and rejects other damage', () => {
    const good = readFileSync(tail)
    const at = good.lastIndexOf('late9')
    writeFileSync(tail, Buffer.from(good).fill(0, at, at + 5))
    assert.equal(readWal().last, 148)
    writeFileSync(tail, Buffer.from(good).fill(0, 200, 205))
    assert.throws(readWal, { kind: 'corrupt', message: new RegExp(`"${tail}": the checksum`) })
    rmSync(tail)
    assert.throws(readWal, { message: new RegExp(tail) })
  })
})

suite("a Consul server's snapshots", () => {
  const drain = async () => {
    const data = await openConsulData(folder)
    const [snapshot] = await data.snapshots()
    let bytes = 0
    for await (const chunk of snapshot!.state()) bytes += chunk.length
    return { snapshot: snapshot!, bytes }
  }

  test('are read and checksummed', async () => {
    const { snapshot, bytes } = await drain()
    assert.deepEqual([snapshot.meta.index, snapshot.size], [STORED.snapshot, bytes])
    const sum = new Crc64()
    for (const part of ['1234', '56789']) sum.update(Buffer.from(part))
    assert.equal(sum.sum().toString('hex'), '995dc9bbdf1939fa')
  })

  test('are named in the error when damaged', async () => {
    const state = join(folder, 'raft/snapshots', STORED.snapshotName, 'state.bin')
    writeSync(openSync(state, 'r+'), 'x', 1000)
    await assert.rejects(drain(), { kind: 'corrupt', message: new RegExp(`"${state}": checksum mismatch`) })
    truncateSync(state, 1000)
    await assert.rejects(drain(), { kind: 'corrupt', message: /state\.bin has 1000 bytes, not \d+/ })
  })
})

suite("a Consul agent's data directory", () => {
  test('is not read while it is in use', { skip: process.platform !== 'linux' && 'only Linux tells' }, async () => {
    // The lock is released when the last process closes the file.
    const holder = spawn('flock', [db, 'sh', '-c', 'echo held; exec cat'], { stdio: ['pipe', 'pipe', 'ignore'] })
    try {
      await once(holder.stdout, 'data')
      await assert.rejects(openConsulData(folder), { kind: 'in-use', message: /in use by .*stop the agent first/ })
      assert.equal(await isLocked(db), true)
    } finally {
      holder.stdin.end()
      await once(holder, 'exit')
    }
    assert.equal(await isLocked(db), false)
  })

  test('detects that an agent modified it meanwhile', async () => {
    const data = await openConsulData(folder)
    await data.assertUnchanged()
    writeFileSync(join(folder, 'serf/local.snapshot'), 'alive: x 127.0.0.1:1\n', { flag: 'a' })
    await assert.rejects(data.assertUnchanged(), { kind: 'in-use' })
  })

  test('is distinguished from other directories', async () => {
    await assert.rejects(openConsulData(join(root, 'none')), { message: /none": no such directory/ })
    await assert.rejects(openConsulData(root), { kind: 'foreign', message: /does not belong to an agent/ })
    writeFileSync(join(folder, 'proconsul.json'), '{"layout":3}')
    await assert.rejects(openConsulData(folder), { kind: 'foreign', message: /already belongs to Proconsul/ })
  })
})
