/** What a call may cost, before it is authenticated and after it has ended. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { IGNORE_LIMITS } from '../../../base/limits/limits.ts'
import { NO_SECRETS } from '../../../model/peering/peering.ts'
import type { ServerCall } from '../../../serve/grpc/call.ts'
import { PeerCluster } from '../../../sim/peering/cluster.ts'
import { peeringRow, uuidOf, writePeering } from '../../../sim/peering/commands.ts'
import { World } from '../../../sim/world.ts'
import { GRPC } from '../../../wire/grpc/frames.ts'
import { encodePeerMessage } from '../../../wire/grpc/peer-stream.ts'
import { makeAcceptor, UNAUTHENTICATED_MAX } from './acceptor.ts'
import type { Transport } from './stream.ts'

test('idle calls make room for newer ones, and time out', async () => {
  const world = new World()
  const { host, store, replica } = new PeerCluster(world)
  const accept = makeAcceptor({
    host,
    store,
    replica,
    serialize: (run) => run(),
    isLeading: () => true,
    leaderAddress: () => '',
    onAccepted: () => assert.fail('nothing was authenticated'),
    reportLimit: IGNORE_LIMITS,
  })
  const statuses: (number | undefined)[] = []
  for (let n = 0; n < UNAUTHENTICATED_MAX + 2; n++) {
    const call: ServerCall = {
      path: '',
      metadata: {},
      token: '',
      remoteAddress: '',
      send: () => true,
      cancel() {},
      setPaused() {},
      setMessageBytesMax: () => assert.fail('the size limit was raised'),
      end(error) {
        statuses[n] ??= error?.status
      },
    }
    accept(call)
  }
  assert.deepEqual(statuses, [GRPC.resourceExhausted, GRPC.resourceExhausted])
  await world.run(10_000)
  assert.deepEqual(statuses.slice(2), Array(UNAUTHENTICATED_MAX).fill(GRPC.unavailable))
})

test('a stream that ends while its peer does not read is reset, which frees its output', () => {
  const cluster = new PeerCluster(new World())
  const [PeerID, EstablishmentSecret, secret] = [uuidOf(1), uuidOf(2), uuidOf(3)]
  cluster.write(writePeering(peeringRow('west', PeerID)))
  for (const request of [
    { GenerateToken: { EstablishmentSecret } },
    { ExchangeSecret: { EstablishmentSecret, PendingStreamSecret: secret } },
    { PromotePending: { ActiveStreamSecret: secret } },
  ]) {
    cluster.write({ type: 'PeeringSecretsWrite', body: { ...NO_SECRETS, PeerID, ...request } })
  }
  const { host, store, replica } = cluster
  const transports: Transport[] = []
  const accept = makeAcceptor({
    host,
    store,
    replica,
    serialize: (run) => run(),
    isLeading: () => true,
    leaderAddress: () => '',
    reportLimit: IGNORE_LIMITS,
    onAccepted(_, transport) {
      transports.push(transport)
      return { message() {}, progress() {}, drain() {}, closed() {} }
    },
  })
  const endings: string[] = []
  for (const isRead of [true, false]) {
    accept({
      path: '',
      metadata: {},
      token: '',
      remoteAddress: '',
      setPaused() {},
      setMessageBytesMax() {},
      send: () => isRead,
      end: () => void endings.push('status'),
      cancel: () => void endings.push('reset'),
    }).message(encodePeerMessage({ type: 'open', PeerID, StreamSecretID: secret, Remote: null }))
  }
  for (const transport of transports) {
    transport.send(new Uint8Array(1))
    transport.close({ cause: 'lost', message: 'replaced' })
  }
  assert.deepEqual(endings, ['status', 'reset'])
})
