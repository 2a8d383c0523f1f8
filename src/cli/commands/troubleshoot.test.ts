import assert from 'node:assert/strict'
import { type AddressInfo, createServer } from 'node:net'
import { after, test } from 'node:test'
import { run } from '../canned.suite.ts'

const listen = async () => {
  const server = createServer((socket) => socket.destroy())
  await new Promise<void>((done) => server.listen(0, '127.0.0.1', done))
  return { server, port: (server.address() as AddressInfo).port }
}
const { server, port } = await listen()
after(() => server.close())
const { server: closedServer, port: closed } = await listen()
await new Promise((done) => closedServer.close(done))

const ports = (argv: string[], env = {}) => run(['troubleshoot', 'ports', ...argv], { env })

test('reports open and closed ports in the requested order', async () => {
  const { code, out, err } = await ports(['-host=127.0.0.1', `-ports=${closed}, ${port}`])
  assert.deepEqual([code, err], [0, ''])
  assert.deepEqual(out.split('\n'), [
    `TCP: Port ${closed} on 127.0.0.1 is closed: connection refused`,
    `TCP: Port ${port} on 127.0.0.1 is open`,
    '',
  ])
})

test('takes the host from CONSUL_HTTP_ADDR in any form', async () => {
  for (const address of ['127.0.0.1', '127.0.0.1:8500', 'http://127.0.0.1:8500', 'https://127.0.0.1/x']) {
    const { out } = await ports([`-ports=${port}`], { CONSUL_HTTP_ADDR: address })
    assert.equal(out, `TCP: Port ${port} on 127.0.0.1 is open\n`)
  }
})

test('rejects a missing host or an invalid port', async () => {
  assert.deepEqual(await ports([]), { code: 1, out: '', err: '-host is required unless CONSUL_HTTP_ADDR is set\n' })
  for (const invalid of ['0', 'http', '65536', '80,']) {
    const { code, err } = await ports(['-host=127.0.0.1', `-ports=${invalid}`])
    assert.equal(code, 1)
    assert.match(err, /^Invalid port "/)
  }
})
