/** A client agent that follows a service shows nothing older than it has shown, and no empty list, whatever servers do. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { aService } from '../../../test/support/cluster.ts'
import { makeLog } from '../../base/log.ts'
import { seededRandom } from '../../base/random.ts'
import type { ServerInfo } from '../../core/gossip/servers.ts'
import type { AnswerHandler } from '../../host/http2/client.ts'
import { DEREGISTER, REGISTER, SERVICE_HEALTH, type SubscribeEvent } from '../../model/subscribe.ts'
import { frame, makeUnframe } from '../../wire/grpc/frames.ts'
import { subscribeEvent, subscribeRequest } from '../../wire/grpc/subscribe.ts'
import { decode, encode } from '../../wire/protobuf/protobuf.ts'
import { Following } from './following.ts'

/** What a server is asked, and the means to answer. */
interface Asked {
  server: string
  index: number
  say(...events: SubscribeEvent[]): void
  end(status?: number, message?: string): void
  cancelled: boolean
}

const settled = () => new Promise((done) => setImmediate(done))

/** @param greets whether servers speak HTTP/2 */
function stage({ names = ['a', 'b', 'c'], greets = true } = {}) {
  const order = [...names]
  const asked: Asked[] = []
  const refused: string[] = []
  const timers = new Set<() => void>()
  const host = {
    now: () => 0,
    wake(_at: number, run: () => void) {
      const timer = () => {
        timers.delete(timer)
        run()
      }
      timers.add(timer)
      return () => void timers.delete(timer)
    },
    random: seededRandom(1),
  }
  const peerOf = (server: string) => ({
    closed: false,
    greeted: greets,
    destroy() {},
    call(_path: string, _headers: object, body: Uint8Array, { data, close }: AnswerHandler) {
      const each: Asked = {
        server,
        index: decode(subscribeRequest, makeUnframe(1 << 20)(body)[0]!).Index,
        say: (...events) => {
          for (const event of events) data(frame(encode(subscribeEvent, event)))
        },
        end: (status, message = '') =>
          close(status === undefined ? undefined : { 'grpc-status': String(status), 'grpc-message': message }),
        cancelled: false,
      }
      asked.push(each)
      return {
        pause() {},
        resume() {},
        cancel() {
          each.cancelled = true
        },
      }
    },
  })
  const upstream = {
    peers: { at: (address: string) => Promise.resolve(peerOf(address)) },
    servers: () =>
      order.filter((name) => !refused.includes(name)).map((name) => ({ name, address: name }) as ServerInfo),
    failed: ({ name }: ServerInfo) => void order.push(...order.splice(order.indexOf(name), 1)),
    refuses: ({ name }: ServerInfo) => void refused.push(name),
  }
  const log = makeLog(
    'test',
    () => {},
    () => 'error',
  )
  const NamedSubject = { Key: 'web', Namespace: '', Partition: '', PeerName: '' }
  const subject = { Topic: SERVICE_HEALTH, Token: '', Datacenter: 'dc1', WildcardSubject: false, Key: '', PeerName: '' }
  const begin = (work: Iterator<unknown>) => {
    while (work.next().done !== true);
  }
  const following = new Following({ host, begin, upstream, subject: { ...subject, NamedSubject }, log })
  return {
    following,
    refused,
    /** The one that is asked now. */
    async asked(): Promise<Asked> {
      await settled()
      return asked.at(-1)!
    },
    /** All that wait for a time to come: it is there. */
    async pass(): Promise<void> {
      await settled()
      for (const run of [...timers]) run()
      await settled()
    },
    async shows(above = 0): Promise<string> {
      const shown = await following.next(above, 0, undefined)
      return shown === undefined
        ? 'nothing'
        : `${shown.index} ${shown.instances.map(({ Node }) => Node.Node).join(' ')}`
    },
  }
}

const NODE = {
  ID: '',
  Address: '',
  Datacenter: 'dc1',
  TaggedAddresses: null,
  Meta: null,
  CreateIndex: 1,
  ModifyIndex: 1,
}
const told = (Index: number, Node: string, Op: typeof REGISTER | typeof DEREGISTER = REGISTER): SubscribeEvent => ({
  Index,
  ServiceHealth: {
    Op,
    CheckServiceNode: { Node: { ...NODE, Node }, Service: aService({ Service: 'web' }), Checks: [] },
  },
})
const all = (Index: number, ...nodes: string[]): SubscribeEvent[] => [
  ...nodes.map((node) => told(Index, node)),
  { Index, EndOfSnapshot: true },
]
const ANEW: SubscribeEvent = { Index: 0, NewSnapshotToFollow: true }

suite('a client agent that follows a service', () => {
  test('shows all that there is at once, then each change', async () => {
    const { asked, shows } = stage()
    const { say, index } = await asked()
    assert.equal(index, 0)
    const first = shows()
    say(...all(5, 'y', 'x'))
    assert.equal(await first, '5 x y')
    const next = shows(5)
    say(told(6, 'x', DEREGISTER))
    assert.equal(await next, '6 y')
    assert.equal(await shows(), '6 y')
  })

  test('goes to the next server with what it knows, and shows that until the new one has told all', async () => {
    const { asked, shows } = stage()
    const first = await asked()
    first.say(...all(5, 'x', 'y'))
    first.end()
    const second = await asked()
    assert.deepEqual([second.server, second.index], ['b', 5])
    second.say(ANEW, told(7, 'y'))
    assert.equal(await shows(), '5 x y')
    second.say({ Index: 7, EndOfSnapshot: true })
    assert.equal(await shows(), '7 y')
  })

  test('does not go back to what a server says that lags, unless all say so', async () => {
    const { asked, shows, pass } = stage()
    const first = await asked()
    first.say(...all(5, 'x'))
    first.end(2, 'this server stops')
    const second = await asked()
    second.say(ANEW, ...all(3, 'gone'))
    assert.equal(second.cancelled, true)
    assert.equal(await shows(), '5 x')
    await pass()
    const third = await asked()
    assert.equal(third.server, 'c')
    third.say(ANEW, ...all(3, 'gone'))
    await pass()
    const fourth = await asked()
    fourth.say(ANEW, ...all(3, 'gone'))
    await pass()
    const waiting = shows(5)
    ;(await asked()).say(ANEW, ...all(3, 'old'))
    assert.equal(await waiting, '3 old')
  })

  test('forgets what it knows when it is told to, and answers whoever waited whatever the index', async () => {
    const { asked, shows } = stage()
    const first = await asked()
    first.say(...all(50, 'x'))
    const waiting = shows(50)
    first.end(10)
    const second = await asked()
    assert.equal(second.index, 0)
    const late = shows(50)
    second.say(...all(5, 'z'))
    assert.deepEqual(await Promise.all([waiting, late]), ['5 z', '5 z'])
  })

  test('gives up at once where no server serves streams, or the token is refused', async () => {
    const old = stage({ greets: false })
    for (const server of ['a', 'b', 'c']) {
      const { end, server: name } = await old.asked()
      assert.equal(name, server)
      end()
    }
    assert.equal(await old.shows(), 'nothing')
    assert.deepEqual(old.refused, ['a', 'b', 'c'])
    const denied = stage()
    const waiting = denied.shows()
    ;(await denied.asked()).end(2, 'ACL not found')
    assert.equal(await waiting, 'nothing')
    assert.deepEqual(denied.refused, [])
  })

  test('gives up after several failures in a row, and when a server says nothing', async () => {
    const { following, pass, shows } = stage()
    for (let i = 0; i < 20 && following.overSince === null; i++) await pass()
    assert.equal(await shows(), 'nothing')
  })
})
