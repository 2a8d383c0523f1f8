/** Connections find the address of a name at which somebody listens, and say of the first what was wrong if nobody does. */
import assert from 'node:assert/strict'
import { type AddressInfo, createServer } from 'node:net'
import { after, before, test } from 'node:test'
import { addressesOf, dialTcp } from './dial.ts'

const AMPLE_MS = 60_000
const NEVER = new AbortController().signal
const HERE = '127.0.0.83'
const NOBODY = '127.0.0.84'
const server = createServer((socket) => socket.on('error', () => {}).resume())
let port = 0
before(async () => {
  await new Promise<void>((done) => server.listen(0, HERE, done))
  port = (server.address() as AddressInfo).port
})
after(() => server.close())

async function reached(addresses: string[]): Promise<string | undefined> {
  const socket = await dialTcp({ host: 'a.example', port }, AMPLE_MS, NEVER, async () => addresses)
  const { remoteAddress } = socket
  socket.destroy()
  return remoteAddress
}

test('every address of a name is tried, of either family', async () => {
  for (const addresses of [[HERE], [NOBODY, HERE], ['::1', HERE], ['::1', NOBODY, HERE], [NOBODY, '::1', HERE]]) {
    assert.equal(await reached(addresses), HERE, String(addresses))
  }
})

test('of several failures the first is told', async () => {
  const failed = { syscall: 'connect', address: NOBODY, port, code: 'ECONNREFUSED' }
  await assert.rejects(reached([NOBODY, '127.0.0.85', '::1']), failed)
})

test('whoever gives up hears his own reason', async () => {
  const gone = new AbortController()
  const dialled = dialTcp({ host: 'a.example', port }, AMPLE_MS, gone.signal, async () => {
    gone.abort(new Error('enough'))
    return [HERE, '::1']
  })
  await assert.rejects(dialled, { message: 'enough' })
})

test('numbers that say different addresses to different readers are nobody', async () => {
  for (const name of ['127.0.022.50', '010.0.0.1', '127.1']) {
    await assert.rejects(addressesOf(name), { code: 'ENOTFOUND', syscall: 'getaddrinfo', hostname: name }, name)
  }
})
