import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import { type TestContext, test } from 'node:test'
import { silentLog } from '../../base/logging/log.ts'
import { nodeHost } from '../node.ts'

const MB = 1 << 20
const OK = { status: 200, headers: [] }

/** Sends a write whose body has to wait, because earlier ones hold the listener's memory until `release`. */
async function sendWaitingWrite(t: TestContext) {
  let onHandled = () => {}
  const released = Promise.withResolvers<typeof OK>()
  const waiting = Promise.withResolvers<void>()
  const handled: string[] = []
  const listener = await nodeHost(silentLog).http(
    { host: '127.0.0.1', port: 0 },
    () => MB,
    ({ url }) => {
      handled.push(url)
      onHandled()
      return released.promise
    },
    {
      transfers: { requestBytes: MB, responseBytes: MB },
      reportLimit: ({ name }) => name === 'http_body_memory' && waiting.resolve(),
    },
  )
  function put(path: string, bytes: number) {
    const socket = connect(listener.address.port, '127.0.0.1').on('error', () => {})
    t.after(() => socket.destroy())
    socket.write(`PUT ${path} HTTP/1.1\r\nHost: x\r\nContent-Length: ${bytes}\r\n\r\n${'x'.repeat(bytes)}`)
    return socket
  }
  // The first takes all room, and the second its client's turn. A body of up to 128 KiB would arrive at once.
  for (const bytes of [600_000, 200_000]) {
    put('/earlier', bytes)
    await new Promise<void>((resolve) => {
      onHandled = resolve
    })
  }
  const socket = put('/waiting', 200_000)
  t.after(() => listener.close())
  await waiting.promise
  return { socket, handled, release: () => released.resolve(OK) }
}

test('a write whose client has closed while its body waited for memory is not carried out', async (t) => {
  const { socket, handled, release } = await sendWaitingWrite(t)
  await once(socket.end(), 'finish')
  release()
  assert.match(String(await once(socket, 'data')), /^HTTP\/1.1 429/)
  assert.ok(!handled.includes('/waiting'))
})

test('one whose client has stayed is carried out, and so is the next on its connection', async (t) => {
  const { socket, handled, release } = await sendWaitingWrite(t)
  release()
  assert.match(String(await once(socket, 'data')), /^HTTP\/1.1 200/)
  socket.end(`PUT /next HTTP/1.1\r\nHost: x\r\nContent-Length: 100000\r\n\r\n${'x'.repeat(100_000)}`)
  assert.match(String(await once(socket, 'data')), /^HTTP\/1.1 200/)
  assert.deepEqual(handled.slice(2), ['/waiting', '/next'])
})
