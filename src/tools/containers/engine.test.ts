/**
 * The client against replies in the form of Docker 29.7 and Podman 5.8. Sources: moby's `daemon/server/middleware/version.go`
 * and `daemon/server/router/system`, and Podman's `pkg/api/handlers/compat/events.go`.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { networkInterfaces } from 'node:os'
import { type TestContext, test } from 'node:test'
import { joinHostPort } from '../../base/net/host-port.ts'
import { type EngineEvent, openEngine } from './engine.ts'

const ID = 'c'.repeat(64)
const NETWORK_ID = 'e'.repeat(64)

interface Product {
  headers: Record<string, string>
  eventsType: string
  /** Whether a value of the filter `event` selects an action. */
  selects(value: string, action: string): boolean
  events: { Type: string; Action: string; Actor: unknown }[]
  expected: string[]
}

const dockerEvent = (Action: string, Type = 'container', Attributes = {}) => ({
  Type,
  Action,
  Actor: { ID: Type === 'container' ? ID : NETWORK_ID, Attributes: { name: 'wéb', ...Attributes } },
  scope: 'local',
})

const podmanEvent = (Action: string, Type = 'container') => ({
  status: Action,
  id: ID,
  Type,
  Action,
  Actor: { ID, Attributes: { image: 'web', name: 'wéb', podId: '' } },
  scope: 'local',
})

const PRODUCTS: Record<'docker' | 'podman', Product> = {
  docker: {
    headers: { 'Api-Version': '1.55', Server: 'Docker/29.7.2 (linux)' },
    eventsType: 'application/jsonl',
    selects: (value, action) => action.startsWith(value),
    events: [
      dockerEvent('connect', 'network', { container: ID }),
      ...['start', 'exec_start: true', 'exec_die', 'health_status: healthy', 'die', 'destroy'].map((each) =>
        dockerEvent(each),
      ),
      dockerEvent('destroy', 'network'),
      dockerEvent('destroy', 'volume'),
    ],
    expected: ['connect', 'start', 'health_status: healthy', 'die', 'destroy'],
  },
  podman: {
    headers: { 'Api-Version': '1.44', 'Libpod-Api-Version': '5.8.2' },
    eventsType: 'application/json',
    selects: (value, action) => action === value,
    events: [
      podmanEvent('connect', 'network'),
      ...['start', 'exec_died', 'health_status', 'die', 'cleanup', 'remove'].map((each) => podmanEvent(each)),
      podmanEvent('remove', 'network'),
      podmanEvent('start', 'pod'),
    ],
    expected: ['connect', 'start', 'health_status', 'die', 'remove'],
  },
}

async function serve(t: TestContext, { headers, eventsType, selects, events }: Product, host: string) {
  const server = createServer(async (request, response) => {
    const { pathname, searchParams } = new URL(request.url!, 'http://engine')
    const send = (status: number, body: unknown) =>
      response.writeHead(status, { ...headers, 'Content-Type': 'application/json' }).end(`${JSON.stringify(body)}\n`)
    // A path without a version gets the engine's newest, and so is never too old.
    if (/^\/v\d/.test(pathname)) return send(400, { message: 'client version is too old' })
    if (pathname === '/info') return send(200, { Name: 'box' })
    if (pathname === '/containers/json') return send(200, [{ Id: ID }])
    if (pathname.startsWith('/images/')) return send(500, { message: 'invalid reference format' })
    if (pathname !== '/events') return send(404, { message: 'No such container' })
    const wanted: string[] = JSON.parse(searchParams.get('filters')!).event
    const selected = events.filter(({ Action }) => wanted.some((value) => selects(value, Action)))
    response.writeHead(200, { ...headers, 'Content-Type': eventsType })
    // Each byte is a chunk, so that lines and characters are split.
    for (const byte of Buffer.from(selected.map((event) => `${JSON.stringify(event)}\n`).join('')))
      response.write(Buffer.of(byte))
    return response.end()
  })
  await once(server.listen(0, host), 'listening')
  t.after(() => server.close().closeAllConnections())
  return openEngine(`tcp://${joinHostPort(host, (server.address() as AddressInfo).port)}`, t.signal)
}

const hasIpv6 = Object.values(networkInterfaces()).some((all) => all?.some(({ address }) => address === '::1'))

test('a member of a pod that has no image exposes no ports through it', async (t) => {
  const engine = await serve(t, PRODUCTS.podman, '127.0.0.1')
  assert.deepEqual(await engine.imagePorts('sha256:'), [])
  await assert.rejects(engine.imagePorts('sha256:1'), /status 500/)
})

for (const [name, product] of Object.entries(PRODUCTS)) {
  for (const host of ['127.0.0.1', '::1']) {
    test(`${name} at ${host} is identified, listed and followed`, { skip: host === '::1' && !hasIpv6 }, async (t) => {
      const engine = await serve(t, product, host)
      assert.deepEqual(await engine.identify(), { product: name, hostname: 'box' })
      assert.deepEqual(await engine.list(), [{ Id: ID }])
      assert.equal(await engine.inspect('gone'), undefined)
      const events: EngineEvent[] = []
      for await (const event of await engine.events()) events.push(event)
      assert.deepEqual(
        events.map(({ containerId, action }) => [containerId, action]),
        product.expected.map((action) => [ID, action]),
      )
    })
  }
}
