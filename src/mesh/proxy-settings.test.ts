/** The built-in proxy's reading of its registration. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { settingsOf } from './proxy-settings.ts'

test("an upstream of a peer is skipped, not sent to the local service with the peer's service name", () => {
  const Upstreams = [
    { DestinationName: 'api', DestinationPeer: 'east', LocalBindPort: 9000 },
    { DestinationName: 'api', LocalBindPort: 9001 },
  ]
  const registered = { Kind: 'connect-proxy', Port: 21000, Proxy: { DestinationServiceName: 'web', Upstreams } }
  const warnings: string[] = []
  const { upstreams } = settingsOf(registered as Parameters<typeof settingsOf>[0], (text) => warnings.push(text))
  assert.deepEqual(
    upstreams.map(({ port }) => port),
    [9001],
  )
  assert.match(warnings.join(), /of peer "east"/)
})
