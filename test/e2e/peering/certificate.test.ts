/** The gRPC TLS port as a peer sees it. The cluster requires client certificates, and the peer has none. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect as connectHttp2 } from 'node:http2'
import { connect as connectTcp } from 'node:net'
import { Duplex } from 'node:stream'
import { after, before, suite, test } from 'node:test'
import { type ConnectionOptions, connect as connectTls, type TLSSocket } from 'node:tls'
import type { PeeringToken } from '../../../src/model/peering/peering.ts'
import { frame } from '../../../src/wire/grpc/frames.ts'
import { decodePeeringToken } from '../../../src/wire/json/peering-token.ts'
import { encode } from '../../../src/wire/protobuf/protobuf.ts'
import { GRPC_METHODS } from '../../../src/wire/rpc/grpc-methods.ts'
import { MANAGEMENT } from '../../support/secured.ts'
import { type Cluster, clusters, type Node, until } from './clusters.ts'

const EXCHANGE = GRPC_METHODS['Peering.ExchangeSecret']
const WATCH_ROOTS = '/hashicorp.consul.connectca.ConnectCAService/WatchRoots'
const HOUR_MS = 3_600_000

suite('the certificate for peers', () => {
  const all = clusters()
  let east: Cluster
  let follower: Node
  let token: PeeringToken
  before(async () => {
    east = await all.start('east')
    follower = await east.add(true)
  })
  after(() => all.stop())

  async function handshake({ ports }: Node, options: ConnectionOptions = {}): Promise<TLSSocket> {
    const identity = { servername: token.ServerName, ca: token.CA!, ALPNProtocols: ['h2'] }
    const socket = connectTls({ host: '127.0.0.1', port: ports.grpcTls, ...identity, ...options })
    await once(socket, 'secureConnect')
    return socket.on('error', () => {})
  }

  async function leafOf(node: Node, options?: ConnectionOptions) {
    const socket = await handshake(node, options)
    const leaf = socket.getPeerX509Certificate()!
    socket.destroy()
    return leaf
  }

  /** @returns the gRPC status, or undefined if the connection ends without one */
  async function statusOf(socket: TLSSocket, path: string, message: Uint8Array = new Uint8Array()) {
    const session = connectHttp2('https://peer', { createConnection: () => socket }).on('error', () => {})
    const headers = {
      ':method': 'POST',
      ':path': path,
      'content-type': 'application/grpc',
      'x-consul-token': MANAGEMENT,
    }
    const stream = session.request(headers).on('error', () => {})
    let status: unknown
    for (const event of ['response', 'trailers']) stream.on(event, (received) => (status ??= received['grpc-status']))
    const response = await new Promise<Buffer | undefined>((done) => {
      stream
        .on('close', () => done(undefined))
        .resume()
        .end(frame(message))
      // This stream would never end.
      if (path === WATCH_ROOTS) stream.on('data', done)
    })
    session.destroy()
    return response === undefined ? status : 'served'
  }

  test('no server requests one before the cluster accepts a peering, and then all do', async () => {
    const hasOne = ({ log }: Node) => log.some((line) => line.includes('got a new certificate for peers'))
    assert.deepEqual([east.leader, follower].map(hasOne), [false, false])
    token = decodePeeringToken(await follower.consul.peering.generateToken({ PeerName: 'west' }))
    await until('both servers have one', async () => [east.leader, follower].every(hasOne))
  })

  test("it has the token's name and the server's SPIFFE ID, and lasts three days", async () => {
    const { TrustDomain } = (await follower.consul.connect.roots()).value
    for (const node of [east.leader, follower]) {
      const { subjectAltName, validFromDate, validToDate } = await leafOf(node)
      assert.equal(
        subjectAltName,
        `DNS:server.east.peering.${TrustDomain}, URI:spiffe://${TrustDomain}/agent/server/dc/east`,
      )
      assert.equal(Math.round((validToDate.getTime() - validFromDate.getTime()) / HOUR_MS), 72)
    }
  })

  test('such a connection reaches only the peering service, even with a management token', async () => {
    for (const path of [WATCH_ROOTS, '/hashicorp.consul.dns.DNSService/Query', GRPC_METHODS['Peering.List'].path]) {
      assert.equal(await statusOf(await handshake(follower), path), '7', path)
    }
    assert.equal(await statusOf(await handshake(follower), `${EXCHANGE.path}Other`), '12')
  })

  test('any other name needs a client certificate, also with the session of a peer', async () => {
    const peer = await handshake(east.leader, { maxVersion: 'TLSv1.2' })
    const session = peer.getSession()!
    peer.destroy()
    for (const servername of [
      'server.east.consul',
      `x.${token.ServerName}`,
      token.ServerName.replace('east', 'west'),
    ]) {
      const other = { servername, rejectUnauthorized: false }
      assert.equal(await statusOf(await handshake(east.leader, other), WATCH_ROOTS), undefined, servername)
      await assert.rejects(handshake(east.leader, { ...other, session, maxVersion: 'TLSv1.2' }), servername)
    }
  })

  test('a ClientHello may arrive in pieces', async () => {
    const tcp = connectTcp({ host: '127.0.0.1', port: follower.ports.grpcTls, noDelay: true })
    const socket = new Duplex({
      read() {},
      async write(chunk: Buffer, _, done) {
        for (const piece of [chunk.subarray(0, 1), chunk.subarray(1, 4), chunk.subarray(4, 60), chunk.subarray(60)]) {
          tcp.write(piece)
          await new Promise((next) => setTimeout(next, 5))
        }
        done()
      },
    })
    tcp.on('data', (chunk) => socket.push(chunk)).on('error', () => {})
    assert.match((await leafOf(follower, { socket })).subjectAltName!, /peering/)
    tcp.destroy()
  })

  test('a follower exchanges the secret once, and no other', async () => {
    const exchange = async (PeerID: string, EstablishmentSecret: string) =>
      statusOf(await handshake(follower), EXCHANGE.path, encode(EXCHANGE.args, { PeerID, EstablishmentSecret }))
    const { PeerID, EstablishmentSecret: secret } = token
    assert.deepEqual(
      [await exchange(PeerID, ''), await exchange(PeerID, PeerID), await exchange('', secret)],
      ['7', '7', '7'],
    )
    assert.equal(await exchange(PeerID, 'x'.repeat(2000)), '8')
    assert.deepEqual((await Promise.all([exchange(PeerID, secret), exchange(PeerID, secret)])).sort(), ['0', '7'])
    // Without an establishment secret, the empty one must not match.
    assert.equal(await exchange(PeerID, ''), '7')
    assert.ok(![...east.leader.log, ...follower.log].some((line) => line.includes(secret)))
  })

  test('after a CA rotation it has the new root, and the old token still verifies it', async () => {
    const { consul } = east.leader
    const { Provider, Config } = await consul.connect.configuration()
    await consul.connect.setConfiguration({ Provider, Config: { ...Config, PrivateKeyBits: 384 } })
    const ca = (await consul.connect.roots()).value.Roots.filter(({ Active }) => Active).map(({ RootCert }) => RootCert)
    assert.notDeepEqual(ca, token.CA)
    for (const node of [east.leader, follower]) {
      await until('the new root verifies it', async () => Boolean(await leafOf(node, { ca })))
      await leafOf(node)
    }
  })

  test('a server without peerings gets one when a dialer asks, and tells it that its secret is unknown', async () => {
    const other = await all.start('other')
    const { TrustDomain, Roots } = (await other.leader.consul.connect.roots()).value
    const identity = { servername: `server.other.peering.${TrustDomain}`, ca: Roots.map(({ RootCert }) => RootCert) }
    assert.equal(await statusOf(await handshake(other.leader, identity), EXCHANGE.path), '7')
  })
})
