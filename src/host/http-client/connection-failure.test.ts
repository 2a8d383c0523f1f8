import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { test } from 'node:test'
import { connectionFailure } from './connection-failure.ts'
import { sendRequest } from './outbound-request.ts'

test('a failure tells whether the server may have got the request', async () => {
  let respond = (_: Socket): unknown => undefined
  const server = createServer((socket) => socket.once('data', () => respond(socket)))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
  const failureAfter = (fault: typeof respond) => {
    respond = fault
    return sendRequest({ method: 'GET', url, headers: {}, body: '', timeoutMs: 60_000 }).catch(connectionFailure)
  }
  assert.equal(await failureAfter((socket) => socket.resetAndDestroy()), 'lost')
  for (const sent of ['', 'HTTP/1.1 200 OK\r\n', 'HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n'])
    assert.equal(await failureAfter((socket) => socket.end(sent)), 'lost')
  assert.equal(await failureAfter((socket) => socket.end('nonsense\r\n\r\n')), undefined)
  await new Promise((closed) => server.close(closed))
  assert.equal(await failureAfter(respond), 'unopened')
})
