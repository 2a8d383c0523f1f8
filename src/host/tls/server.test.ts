/** Handshakes that the server refuses. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { Duplex, PassThrough } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { connect as connectTls } from 'node:tls'
import { makeTestCa, serverNames } from '../../../test/support/certificates.ts'
import { makeTlsServer } from './server.ts'

/** Handshake records of TLS 1.2, and the codes of the alerts that answer them. */
const REFUSED = [
  { name: 'an empty list of certificates', record: [22, 3, 3, 0, 7, 11, 0, 0, 3, 0, 0, 0], alert: 40 },
  { name: 'an unexpected message', record: [22, 3, 3, 0, 4, 14, 0, 0, 0], alert: 10 },
]

async function clientHello(): Promise<Buffer> {
  const writable = new PassThrough()
  const socket = Duplex.from({ readable: new PassThrough(), writable } as never)
  const client = connectTls({ socket, maxVersion: 'TLSv1.2' }).on('error', () => {})
  const [hello] = await once(writable, 'data')
  client.destroy()
  return hello
}

for (const { name, record, alert } of REFUSED) {
  test(`a client that replies at once with ${name} gets the alert`, async (t) => {
    const ca = await makeTestCa()
    const options = { ...(await ca.issue(serverNames())), ca: [ca.cert], minVersion: 'TLSv1.2' as const, ciphers: [] }
    const hello = await clientHello()
    const server = createServer()
    await once(server.listen(0, '127.0.0.1'), 'listening')
    t.after(() => server.close())
    const client = connect((server.address() as AddressInfo).port, '127.0.0.1').setNoDelay()
    client.write(hello)
    const [plain] = await once(server, 'connection')
    await once(plain, 'readable')
    // As a queued handshake does, it starts late in a turn of the event loop. The reply is read early in the next turn.
    await setImmediate()
    client.write(Buffer.from(record))
    const accepted = makeTlsServer(options, { verify: true, protocols: [] }).accept(plain)
    const [received] = await Promise.all([buffer(client), assert.rejects(accepted, /^Error: tls: /)])
    assert.deepEqual([...received.subarray(-7)], [21, 3, 3, 0, 2, 2, alert])
  })
}
