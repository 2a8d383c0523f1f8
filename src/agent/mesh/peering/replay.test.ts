import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { PeerResource } from '../../../model/peering/peer-stream.ts'
import { instance } from '../../../sim/peering/commands.ts'
import { importingCluster, list, service } from './importer.testing.ts'
import { HELD_BYTES_MAX, HOLD_MS_MAX, REPLAY_MS, skippingReplay } from './replay.ts'

const web = (status: 'passing' | 'critical' = 'passing') => service('web', instance('n1', 'web', status))

/** A new stream to a cluster that has imported `web`. */
async function reopened() {
  const importing = importingCluster()
  const { open, cluster, world, proposed } = importing
  const first = open()
  await first.send(web())
  first.importer.close()
  proposed()
  const importer = skippingReplay(open().importer, cluster.host)
  const replies: string[] = []
  async function receive(resource: PeerResource, thenMs: number, bytes = 100): Promise<void> {
    importer.accept(resource, bytes, (error) => replies.push(error ?? 'ok'))
    await world.run(world.now + thenMs)
  }
  return { ...importing, importer, replies, receive }
}

test('a replay that ends at the stored state writes nothing, and each version is acknowledged', async () => {
  const { receive, proposed, replies } = await reopened()
  await receive(list('web'), 5000)
  await receive(service('Web'), 50)
  await receive(web('critical'), 50)
  await receive(web(), 5000)
  assert.deepEqual([proposed(), replies], [[], ['ok', 'ok', 'ok', 'ok']])
})

test('a change from before the stream is imported after the pause, and later ones at once', async () => {
  const { receive, imports } = await reopened()
  await receive(service('web'), REPLAY_MS + 100)
  assert.deepEqual(imports(), [])
  await receive(web(), 100)
  assert.deepEqual(imports(), ['n1/web web passing'])
})

test('the pause goes on while further services arrive, up to its limit', async () => {
  const { receive, imports, world } = await reopened()
  const endsAt = world.now + HOLD_MS_MAX
  await receive(service('web'), REPLAY_MS / 2)
  for (let n = 0; world.now < endsAt; n++) {
    assert.deepEqual(imports(), ['n1/web web passing'])
    await receive(service(`s${n}`), REPLAY_MS / 2)
  }
  await receive(service('last'), 100)
  assert.deepEqual(imports(), [])
})

test('a held service does not return after a list that lacks it', async () => {
  const { receive, imports } = await reopened()
  await receive(web('critical'), 0)
  await receive(list(), 5000)
  assert.deepEqual(imports(), [])
})

test('the pause ends when the held services reach their limit', async () => {
  const { receive, imports } = await reopened()
  await receive(web('critical'), 100, HELD_BYTES_MAX)
  assert.deepEqual(imports(), ['n1/web web critical'])
})

test('a stream that ends in the pause imports nothing', async () => {
  const { receive, importer, settle, proposed, replies } = await reopened()
  await receive(service('web'), 0)
  importer.close()
  await settle()
  assert.deepEqual([proposed(), replies], [[], []])
})
