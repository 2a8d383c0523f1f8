/** TCP streams on loopback: ordering, backpressure, half-close, deadlines, limits and shutdown. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { performance } from 'node:perf_hooks'
import { suite, test } from 'node:test'
import { keepBusy } from '../../../test/support/busy-thread.ts'
import { makeUntil } from '../../../test/support/until.ts'
import type { Address, Conn } from '../host.ts'
import { descriptorLimit } from '../process/descriptors.ts'
import { ACCEPTS_PER_TICK, acceptInBatches, URGENT_ACCEPTS_PER_TICK, URGENT_DESCRIPTORS_MIN } from './accept-batches.ts'
import { hasLibc } from './libc.ts'
import { dialStream, listenStream } from './stream.ts'

const LOOPBACK: Address = { host: '127.0.0.1', port: 0 }

/** Both ends of one connection. */
async function pair(): Promise<{ ours: Conn; theirs: Conn; close(): Promise<void> }> {
  let accept = (_conn: Conn) => {}
  const accepted = new Promise<Conn>((resolve) => {
    accept = resolve
  })
  const listener = await listenStream(LOOPBACK, (conn) => accept(conn))
  const ours = await dialStream(listener.address)
  return { ours, theirs: await accepted, close: () => listener.close() }
}

/** Resolves with all received bytes when the connection closes. */
function readAll(conn: Conn, atEnd = () => conn.end()): Promise<{ bytes: Buffer; error: Error | undefined }> {
  const chunks: Uint8Array[] = []
  return new Promise((resolve) => {
    conn.open({
      data: (chunk) => chunks.push(chunk),
      end: atEnd,
      close: (error) => resolve({ bytes: Buffer.concat(chunks), error }),
    })
  })
}

suite('streams', () => {
  for (const host of ['127.0.0.1', '::1']) {
    test(`both ends report matching addresses: ${host}`, async () => {
      let accept = (_conn: Conn) => {}
      const accepted = new Promise<Conn>((resolve) => {
        accept = resolve
      })
      const listener = await listenStream({ host, port: 0 }, (conn) => accept(conn))
      const ours = await dialStream(listener.address)
      const theirs = await accepted
      assert.deepEqual(ours.remote, listener.address)
      assert.deepEqual(theirs.remote, ours.local)
      assert.equal(theirs.remote.host, host)
      await listener.close()
    })
  }

  test('bytes arrive complete and in order, and each side half-closes independently', async () => {
    const { ours, theirs, close } = await pair()
    const request = Buffer.alloc(3_000_000, 'abcdefg')
    const clientRead = readAll(ours, () => {})
    const serverRead = readAll(theirs, () => {
      theirs.write(Buffer.from('answer'))
      theirs.end()
    })
    for (let at = 0; at < request.length; at += 65_536) ours.write(request.subarray(at, at + 65_536))
    ours.end()
    assert.ok((await serverRead).bytes.equals(request))
    assert.equal((await clientRead).bytes.toString(), 'answer')
    await close()
  })

  test('write signals backpressure while the reader is paused, and drain follows', async () => {
    const { ours, theirs, close } = await pair()
    let received = 0
    const closed = new Promise<void>((resolve) => {
      theirs.open({
        data(chunk) {
          received += chunk.length
        },
        end: () => theirs.end(),
        close: () => resolve(),
      })
    })
    theirs.pause()
    const chunk = Buffer.alloc(1 << 20)
    let sent = 0
    const drained = new Promise<void>((resolve) => {
      ours.open({ data: () => {}, end: () => {}, close: () => {}, drain: resolve })
    })
    do sent += chunk.length
    while (ours.write(chunk))
    assert.ok(ours.unsent > 0)
    theirs.resume()
    await drained
    assert.equal(ours.unsent, 0)
    ours.end()
    await closed
    assert.equal(received, sent)
    await close()
  })

  test('nothing is read before open', async () => {
    const { ours, theirs, close } = await pair()
    ours.write(Buffer.from('early'))
    ours.end()
    const read = readAll(theirs)
    assert.equal((await read).bytes.toString(), 'early')
    await close()
  })

  test('a deadline closes an idle connection on both ends', async () => {
    const { ours, theirs, close } = await pair()
    const clientRead = readAll(ours)
    const other = readAll(theirs)
    ours.deadline(performance.now() + 60_000)
    ours.deadline(null)
    ours.deadline(performance.now() - 1)
    assert.equal(((await clientRead).error as NodeJS.ErrnoException).code, 'ETIMEDOUT')
    await other
    await close()
  })

  test('destroy passes its error to close, and later calls are harmless', async () => {
    const { ours, theirs, close } = await pair()
    const read = readAll(ours)
    void readAll(theirs)
    ours.destroy(new Error('enough'))
    assert.equal((await read).error?.message, 'enough')
    assert.equal(ours.write(Buffer.from('x')), false)
    ours.end()
    ours.destroy()
    ours.deadline(0)
    const late = await readAll(ours)
    assert.equal(late.error?.message, 'enough')
    await close()
  })

  test('closing a listener closes its connections and frees its port', async () => {
    const { ours, theirs, close } = await pair()
    const clientRead = readAll(ours)
    void readAll(theirs)
    const port = theirs.local.port
    await close()
    await clientRead
    await assert.rejects(dialStream({ host: '127.0.0.1', port }), { code: 'ECONNREFUSED' })
    const again = await listenStream({ host: '127.0.0.1', port }, () => {})
    await assert.rejects(
      listenStream(again.address, () => {}),
      { code: 'EADDRINUSE' },
    )
    await again.close()
    await again.close()
  })

  test('connections beyond the limit are closed', async () => {
    const listener = await listenStream(LOOPBACK, (conn) => void readAll(conn), { connectionsMax: 1 })
    const first = await dialStream(listener.address)
    const second = await dialStream(listener.address)
    await readAll(second)
    assert.equal(first.write(Buffer.from('still open')), true)
    await listener.close()
  })
})

test('a busy thread accepts a crowd in batches, and closing the listener frees its port', async () => {
  const crowd = 4 * ACCEPTS_PER_TICK
  const batches: number[] = []
  let batch = 0
  const all = Promise.withResolvers<void>()
  const endTick = () => {
    batches.push(batch)
    batch = 0
    if (batches.reduce((sum, size) => sum + size) === crowd) all.resolve()
  }
  const accept = () => {
    if (batch++ === 0) setImmediate(endTick)
  }
  const listener = await listenStream(LOOPBACK, accept)
  const stopWork = keepBusy()
  const conns = await Promise.all(Array.from({ length: crowd }, () => dialStream(listener.address)))
  await all.promise
  stopWork()
  for (const conn of conns) conn.destroy()
  await listener.close()
  if (hasLibc()) assert.equal(Math.max(...batches), ACCEPTS_PER_TICK)
  await assert.rejects(dialStream(listener.address), { code: 'ECONNREFUSED' })
})

test('the further listeners are closed after each crowd', async (t) => {
  const listeners = () => process.getActiveResourcesInfo().filter((name) => name === 'TCPServerWrap').length
  const until = makeUntil(30_000)
  const server = createServer((socket) => socket.end())
  const stop = acceptInBatches(server, 200)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => {
    stop()
    server.close()
  })
  const { port } = server.address() as AddressInfo
  for (const crowd of ['first', 'second']) {
    let most = 0
    server.on('connection', () => (most = Math.max(most, listeners())))
    const stopWork = keepBusy()
    await Promise.all(Array.from({ length: 8 }, () => once(connect(port, '127.0.0.1').resume(), 'close')))
    stopWork()
    if (hasLibc()) assert.ok(most >= ACCEPTS_PER_TICK, crowd)
    await until(`one listener after the ${crowd} crowd`, async () => listeners() === 1)
  }
})

test('a listener reports when a crowd waits to be accepted, and accepts it in larger batches', async () => {
  const crowd = 6 * URGENT_ACCEPTS_PER_TICK
  const reports: boolean[] = []
  const over = Promise.withResolvers<void>()
  const batches: number[] = []
  let inTick = 0
  const accept = (conn: Conn) => {
    conn.destroy()
    if (++inTick > 1) return
    setImmediate(() => {
      batches.push(inTick)
      inTick = 0
    })
  }
  const onBacklog = (exists: boolean) => reports.push(exists) && !exists && over.resolve()
  const listener = await listenStream(LOOPBACK, accept, { onBacklog })
  const dial = () => once(connect(listener.address.port, '127.0.0.1').resume(), 'close')
  await dial()
  assert.deepEqual(reports, [])
  await Promise.all([over.promise, ...Array.from({ length: crowd }, dial)])
  await listener.close()
  assert.deepEqual(reports, [true, false])
  if (hasLibc() && descriptorLimit() >= URGENT_DESCRIPTORS_MIN)
    assert.equal(Math.max(...batches), URGENT_ACCEPTS_PER_TICK)
})
