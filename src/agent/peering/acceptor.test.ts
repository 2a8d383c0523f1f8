/** What a call may do before it is authenticated. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { IGNORE_LIMITS } from '../../base/limits.ts'
import type { ServerCall } from '../../serve/grpc/call.ts'
import { PeerCluster } from '../../sim/peering/cluster.ts'
import { World } from '../../sim/world.ts'
import { GRPC } from '../../wire/grpc/frames.ts'
import { makeAcceptor, UNAUTHENTICATED_MAX } from './acceptor.ts'

test('idle calls make room for newer ones, and time out', async () => {
  const world = new World()
  const { host, store, replica } = new PeerCluster(world)
  const accept = makeAcceptor({
    ...{ host, store, replica, serialize: (run) => run(), isLeading: () => true, leaderAddress: () => '' },
    ...{ onAccepted: () => assert.fail('nothing was authenticated'), reportLimit: IGNORE_LIMITS },
  })
  const statuses: (number | undefined)[] = []
  for (let n = 0; n < UNAUTHENTICATED_MAX + 2; n++) {
    const call: ServerCall = {
      ...{ path: '', metadata: {}, token: '', remoteAddress: '', send: () => true, setPaused() {} },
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
