import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { type TestContext, test } from 'node:test'
import { connect, createServer, TLSSocket } from 'node:tls'
import { makeTestCa, serverNames } from '../../../test/support/certificates.ts'
import { BULK_BYTES, PIECE_BYTES, useSmallWrites } from './small-writes.ts'

const pair = await (await makeTestCa()).issue(serverNames())

async function connectedPair(t: TestContext) {
  const server = createServer({ cert: pair.cert, key: pair.key })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const client = connect({ host: '127.0.0.1', port: (server.address() as AddressInfo).port, rejectUnauthorized: false })
  const [socket] = (await once(server, 'secureConnection')) as [TLSSocket]
  t.after(() => {
    client.destroy()
    server.close()
  })
  useSmallWrites(socket)
  return { client: client.on('error', () => {}), socket }
}

const CASES = [
  { writes: [PIECE_BYTES], pieces: [PIECE_BYTES] },
  { writes: [2 * PIECE_BYTES + 1], pieces: [PIECE_BYTES, PIECE_BYTES, 1] },
  { writes: [PIECE_BYTES - 1, 2, 3], pieces: [PIECE_BYTES, 4] },
  { writes: [BULK_BYTES], pieces: [BULK_BYTES] },
]

for (const { writes, pieces } of CASES) {
  test(`writes of ${writes.join(', ')} bytes are encrypted as ${pieces.join(', ')}, and arrive in order`, async (t) => {
    const { client, socket } = await connectedPair(t)
    const { mock } = t.mock.method(TLSSocket.prototype, '_write')
    const chunks = writes.map((bytes) => randomBytes(bytes))
    socket.cork()
    for (const chunk of chunks) socket.write(chunk)
    socket.end()
    assert.deepEqual(await buffer(client), Buffer.concat(chunks))
    assert.deepEqual(
      mock.calls.map(({ arguments: [chunk] }) => chunk.length),
      pieces,
    )
  })
}

test('a write fails if the socket is destroyed between its pieces', async (t) => {
  const { socket } = await connectedPair(t)
  const failure = new Promise((resolve) => socket.write(randomBytes(3 * PIECE_BYTES), resolve))
  socket.destroy()
  assert.ok((await failure) instanceof Error)
})
