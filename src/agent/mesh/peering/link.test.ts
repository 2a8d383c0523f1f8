/** An acceptor's link to its peer, in virtual time: which of several streams it keeps, and what it shows. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { makeLog } from '../../../base/logging/log.ts'
import { nodeHost } from '../../../host/node.ts'
import { PEERING_STATES } from '../../../model/peering/peering.ts'
import { PeerCluster } from '../../../sim/peering/cluster.ts'
import { peeringRow, uuidOf, writePeering } from '../../../sim/peering/commands.ts'
import { World } from '../../../sim/world.ts'
import { loadConfig } from '../../config/build.ts'
import { PeerLink } from './link.ts'

const PEERING = peeringRow('west', uuidOf(1))

function setUp() {
  const world = new World()
  const cluster = new PeerCluster(world)
  const log = makeLog(
    'agent',
    () => {},
    () => 'error',
  )
  const host = { ...nodeHost(log), ...cluster.host }
  const { config } = loadConfig({ args: ['-dev'], hostname: 'host', interfaces: [] })
  const { store, replica } = cluster
  cluster.write(writePeering(PEERING))
  const link = new PeerLink(
    {
      config,
      host,
      store,
      replica,
      log,
      keepsPorts: () => true,
      isMixed: () => false,
      reportLimit() {},
      onChange() {},
    },
    PEERING,
  )
  const ends: string[] = []
  link.update(PEERING, 'secret')
  return {
    link,
    ends,
    wait: (ms: number) => world.run(world.now + ms),
    state: () => PEERING_STATES[link.view().State ?? 0],
    accept: (name: string) =>
      link.accept(
        { send: () => true, setPaused() {}, finish() {}, close: ({ cause }) => void ends.push(`${name} ${cause}`) },
        name,
      ),
  }
}

suite("an acceptor's link", () => {
  test('keeps a live stream, and replaces a silent one without failing', async () => {
    const { accept, wait, ends, state } = setUp()
    const first = accept('first')
    assert.ok('progress' in first)
    for (let second = 0; second < 5; second++) {
      await wait(1_000)
      assert.ok('cause' in accept('copy'))
      first.progress()
    }
    await wait(1_500)
    assert.ok('progress' in accept('successor'))
    assert.deepEqual([ends, state()], [['first lost'], 'ACTIVE'])
  })

  test('ends the stream of a replaced secret, and is not active until the next one opens', () => {
    const { link, accept, ends, state } = setUp()
    accept('old')
    link.update(PEERING, 'new secret')
    assert.deepEqual([ends, state()], [['old denied'], 'FAILING'])
    accept('new')
    assert.equal(state(), 'ACTIVE')
  })

  test('limits how often the peer can make it export everything', async () => {
    const { accept, wait } = setUp()
    let accepted = 0
    for (let attempt = 0; attempt < 100; attempt++) {
      const stream = accept('peer')
      if ('closed' in stream) {
        accepted += 1
        stream.closed({ cause: 'lost', message: 'closed' })
      }
      await wait(1)
    }
    assert.equal(accepted, 20)
  })
})
