import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { type AddressInfo, connect } from 'node:net'
import { test } from 'node:test'
import { createServer, type TLSSocket } from 'node:tls'
import { outboundContext } from './contexts.ts'
import { connectTls } from './handshake.ts'

test('SNI has no trailing dot, for which servers in Go and Java end the handshake', async (t) => {
  const pem = readFileSync(new URL('../testdata/tls/good.pem', import.meta.url))
  const server = createServer({ key: pem, cert: pem })
  t.after(() => server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const accepted = once(server, 'secureConnection') as Promise<[TLSSocket]>
  const plain = connect((server.address() as AddressInfo).port, '127.0.0.1')
  const context = outboundContext({ ca: [], cert: '', key: '' })
  const { socket } = await connectTls(plain, { context, trust: undefined, name: 'web.service.consul.' })
  const [peer] = await accepted
  for (const end of [socket, peer]) end.destroy()
  assert.equal(peer.servername, 'web.service.consul')
})
