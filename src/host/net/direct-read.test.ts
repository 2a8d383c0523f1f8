import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { type TestContext, test } from 'node:test'
import { readDirectly } from './direct-read.ts'

const SENT = randomBytes(2 << 20)

async function receivingSocket(t: TestContext) {
  const server = createServer((socket) => socket.end(SENT)).listen(0, '127.0.0.1')
  t.after(() => server.close())
  await once(server, 'listening')
  return connect((server.address() as AddressInfo).port, '127.0.0.1')
}

test('delivers all input in order, none of it during a pause, and then the end', async (t) => {
  const socket = await receivingSocket(t)
  const chunks: Buffer[] = []
  readDirectly(socket, (chunk) => {
    assert.ok(!socket.isPaused())
    if (chunks.push(chunk) % 3 !== 0) return
    socket.pause()
    setImmediate(() => socket.resume())
  })
  await once(socket, 'end')
  assert.ok(Buffer.concat(chunks).equals(SENT))
})

test('leaves the remaining input to the next reader', async (t) => {
  const socket = await receivingSocket(t)
  const first = await new Promise<Buffer>((resolve) => {
    const stop = readDirectly(socket, (chunk) => {
      socket.pause()
      stop()
      resolve(chunk)
    })
  })
  assert.ok(Buffer.concat([first, await buffer(socket)]).equals(SENT))
})
