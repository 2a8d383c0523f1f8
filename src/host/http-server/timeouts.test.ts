/** The documented timeouts of a request, on a real connection with a mocked clock. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { openConnections } from './connections.ts'

for (const [part, sent, timeoutMs] of [
  ['headers', 'GET / HTTP/1.1\r\nHost: a', 60_000],
  ['bodies', 'PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n1', 300_000],
] as const) {
  test(`unfinished ${part} time out within a second after ${timeoutMs / 1000} s`, async (t) => {
    t.mock.timers.enable({ apis: ['setInterval'] })
    const reported: string[] = []
    const connections = await openConnections(
      () => 100,
      () => ({ status: 200, headers: [] }),
      {
        reportLimit: ({ name }) => void reported.push(name),
      },
    )
    const server = createServer().listen(0, '127.0.0.1')
    await once(server, 'listening')
    const client = connect((server.address() as AddressInfo).port, '127.0.0.1')
    t.after(async () => {
      client.destroy()
      server.close()
      await connections.close()
    })
    const [socket] = (await once(server, 'connection')) as [Socket]
    connections.serve(socket)
    client.write(sent)
    while (socket.bytesRead < sent.length) await setImmediate()
    // Requests are parsed at the end of the event loop tick.
    await setImmediate()
    t.mock.timers.tick(timeoutMs)
    assert.deepEqual(reported, [])
    t.mock.timers.tick(1000)
    assert.deepEqual(reported, ['http_request_timeout'])
    assert.match(String(await once(client, 'data')), /^HTTP\/1.1 408 /)
  })
}
