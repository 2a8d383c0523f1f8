/** Which certificates identify a server, given that the mesh CA signs whatever names client agents request. */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { makeTestCa, type Pair, serverNames, type TestCa } from '../../../../test/support/certificates.ts'
import { silentLog } from '../../../base/logging/log.ts'
import type { Conn, Listener } from '../../../host/host.ts'
import { nodeHost } from '../../../host/node.ts'
import { secureDialer } from '../../../host/tls/secure-conn.ts'
import { type AgentTls, openTls } from './tls.ts'

const LOOPBACK = { host: '127.0.0.1', port: 0 }

suite('a server that trusts the mesh', () => {
  const host = nodeHost(silentLog)
  let agentCa: TestCa
  let mesh: TestCa
  let tls: AgentTls
  let listener: Listener
  let onConnection: (conn: Conn) => void = () => {}

  const terms = (ca: string[], { cert, key }: Pair) => ({ ca, cert, key, minVersion: 'TLSv1.2', ciphers: [] }) as const

  before(async () => {
    agentCa = await makeTestCa('Own')
    mesh = await makeTestCa('Mesh')
    const use = { options: terms([agentCa.cert], await agentCa.issue(serverNames())), verifyIncoming: true }
    tls = await openTls({
      tls: { internalRpc: { ...use, verifyOutgoing: true, verifyServerHostname: true, advertised: true }, https: use },
      ports: { https: -1 },
      datacenter: 'dc1',
      dns: { domain: 'consul.' },
      autoConfig: { client: undefined },
    } as unknown as Parameters<typeof openTls>[0])
    listener = await host.listen(LOOPBACK, (conn) => onConnection(conn))
  })
  after(() => listener.close())

  /** @returns whether the client is accepted as a server; rejects if the handshake fails */
  async function mayBeServer(pair: Pair, check = tls.port.mayBeServer): Promise<boolean> {
    const accepted = new Promise<Conn>((done) => {
      onConnection = done
    }).then((conn) => tls.port.accept(conn, new Uint8Array(0)))
    accepted.catch(() => {})
    const conn = await host.dial(listener.address)
    const dialed = secureDialer(terms([agentCa.cert], pair)).connect(conn, undefined)
    dialed.catch(() => {})
    try {
      return check(await accepted)
    } finally {
      conn.destroy()
    }
  }

  test('accepts mesh certificates, but only the configured CA can identify a server', async () => {
    const agent = await mesh.issue(serverNames())
    await assert.rejects(mayBeServer(agent))
    await tls.updateAutoTls({ roots: [mesh.cert] })
    assert.equal(await mayBeServer(agent), false)
    assert.equal(await mayBeServer(await agentCa.issue(serverNames())), true)
    assert.equal(await mayBeServer(await agentCa.issue({ names: ['client.dc1.consul'] })), false)
  })

  test('accepts WAN gossip from the servers of any datacenter, but not with a mesh certificate', async () => {
    await tls.updateAutoTls({ roots: [mesh.cert] })
    assert.equal(await mayBeServer(await agentCa.issue(serverNames('dc2')), tls.isServer), true)
    assert.equal(await mayBeServer(await mesh.issue(serverNames('dc2')), tls.isServer), false)
  })

  test('follows intermediates and rejects forged ones', async () => {
    const intermediate = await agentCa.intermediate('Intermediate')
    const { cert, key } = await intermediate.issue(serverNames())
    assert.equal(await mayBeServer({ cert: cert + intermediate.cert, key }), true)
    // Has the mesh CA's name and is signed by the configured CA, but did not sign this leaf.
    const forged = await agentCa.intermediate('Mesh')
    const agent = await mesh.issue(serverNames())
    assert.equal(await mayBeServer({ cert: agent.cert + forged.cert, key: agent.key }), false)
  })
})
