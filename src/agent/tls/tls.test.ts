/** Who may speak as a server, where the mesh's authority signs whatever names client agents ask for. */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { type Authority, makeAuthority, type Pair, serverNames } from '../../../test/support/certificates.ts'
import { silentLog } from '../../base/log.ts'
import type { Conn, Listener } from '../../host/host.ts'
import { nodeHost } from '../../host/node.ts'
import { secureDialer } from '../../host/tls/secure-conn.ts'
import { type AgentTls, openTls } from './tls.ts'

const LOOPBACK = { host: '127.87.60.1', port: 0 }

suite('a server that trusts the mesh', () => {
  const host = nodeHost(silentLog)
  let own: Authority
  let mesh: Authority
  let tls: AgentTls
  let listener: Listener
  let came: (conn: Conn) => void = () => {}

  const terms = (ca: string[], { cert, key }: Pair) => ({ ca, cert, key, minVersion: 'TLSv1.2', ciphers: [] }) as const

  before(async () => {
    own = await makeAuthority('Own')
    mesh = await makeAuthority('Mesh')
    const use = { terms: terms([own.cert], await own.issue(serverNames())), verifyIncoming: true }
    tls = await openTls({
      tls: { internalRpc: { ...use, verifyOutgoing: true, verifyServerHostname: true, advertised: true }, https: use },
      ...{ ports: { https: -1 }, datacenter: 'dc1', dns: { domain: 'consul.' }, automatic: { client: undefined } },
    } as unknown as Parameters<typeof openTls>[0])
    listener = await host.listen(LOOPBACK, (conn) => came(conn))
  })
  after(() => listener.close())

  /** @returns whether it may speak as a server; rejects for who is not let in */
  async function mayBeServer(pair: Pair): Promise<boolean> {
    const accepted = new Promise<Conn>((done) => {
      came = done
    }).then((conn) => tls.port.accept(conn, new Uint8Array(0)))
    accepted.catch(() => {})
    const conn = await host.dial(listener.address)
    const dialed = secureDialer(terms([own.cert], pair)).connect(conn, undefined)
    dialed.catch(() => {})
    try {
      return tls.port.mayBeServer(await accepted)
    } finally {
      conn.destroy()
    }
  }

  test('lets its client agents in, and only its own authority name servers', async () => {
    const agent = await mesh.issue(serverNames())
    await assert.rejects(mayBeServer(agent))
    await tls.adopt({ roots: [mesh.cert] })
    assert.equal(await mayBeServer(agent), false)
    assert.equal(await mayBeServer(await own.issue(serverNames())), true)
    assert.equal(await mayBeServer(await own.issue({ names: ['client.dc1.consul'] })), false)
  })

  test('follows certificates between, and does not believe forged ones', async () => {
    const between = await own.intermediate('Between')
    const { cert, key } = await between.issue(serverNames())
    assert.equal(await mayBeServer({ cert: cert + between.cert, key }), true)
    // By the mesh's name, but with a key of the agent's own, and signed by the right authority for something else.
    const forged = await own.intermediate('Mesh')
    const agent = await mesh.issue(serverNames())
    assert.equal(await mayBeServer({ cert: agent.cert + forged.cert, key: agent.key }), false)
  })
})
