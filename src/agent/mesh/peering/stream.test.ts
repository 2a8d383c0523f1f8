/** Two streams with their real exporters and importers, joined by pipes with flow control, in virtual time. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import type { StreamEnd } from '../../../core/peering/stream-end.ts'
import { RESOURCE_URLS, UPSERT } from '../../../model/peering/peer-stream.ts'
import { PeerCluster } from '../../../sim/peering/cluster.ts'
import {
  initialize,
  instance,
  peeringRow,
  register,
  setExports,
  uuidOf,
  writePeering,
} from '../../../sim/peering/commands.ts'
import { World } from '../../../sim/world.ts'
import { encodePeerMessage, encodeResource } from '../../../wire/grpc/peer-stream.ts'
import { openExporter } from './exporter.ts'
import { openImporter } from './importer.ts'
import { REPLAY_MS } from './replay.ts'
import { PeerStream, type Transport, type TransportEvents } from './stream.ts'

const WINDOW_BYTES = 64 << 10
const LATENCY_MS = 5

/** One direction of a connection. */
class Pipe implements Transport {
  /** Delivers nothing, as if the receiver had stopped reading. */
  isStuck = false
  /** Whether the sender has stopped reading the other direction. */
  pausesReading = false
  queuedBytesMax = 0
  ends!: { sender: TransportEvents; receiver: TransportEvents; reverse: Pipe }
  readonly #world: World
  readonly #queue: (Uint8Array | StreamEnd)[] = []
  #queuedBytes = 0
  #isPaused = false

  constructor(world: World) {
    this.#world = world
  }

  send(message: Uint8Array): boolean {
    this.#queue.push(message)
    this.#queuedBytes += message.length
    this.queuedBytesMax = Math.max(this.queuedBytesMax, this.#queuedBytes)
    this.flush()
    return this.#queuedBytes < WINDOW_BYTES
  }

  setPaused(paused: boolean): void {
    this.pausesReading = paused
    this.ends.reverse.#isPaused = paused
    this.ends.reverse.flush()
  }

  finish(): void {}

  close(): void {
    this.#queue.push({ cause: 'lost', message: 'closed' })
    this.flush()
  }

  flush(): void {
    this.#world.after(LATENCY_MS, () => {
      if (this.isStuck || this.#isPaused || this.#queue.length === 0) return
      const { sender, receiver } = this.ends
      for (const item of this.#queue.splice(0)) {
        if (item instanceof Uint8Array) receiver.message(item)
        else receiver.closed(item)
      }
      this.#queuedBytes = 0
      sender.drain()
    })
  }
}

function setUp() {
  const world = new World()
  function side(n: number) {
    const cluster = new PeerCluster(world)
    const { host, store, replica } = cluster
    const peering = peeringRow('peer', uuidOf(n))
    for (const command of [...initialize(uuidOf(10 + n)), writePeering(peering), setExports({ peer: ['*'] })])
      cluster.write(command)
    const transport = new Pipe(world)
    const events: string[] = []
    const stream = new PeerStream({
      host,
      transport,
      remoteId: '',
      openExporter: (wake) => openExporter({ host, store, peering, datacenter: 'dc1', connect: false }, wake),
      openImporter: (listener) => openImporter({ host, store, replica, peering }, listener),
      observer: {
        received() {},
        exported() {},
        suspect() {},
        outcome: (direction, id, error) => void (error && events.push(`${direction} ${id}: ${error}`)),
        ended: ({ cause }) => void events.push(cause),
      },
    })
    /** Registers one service of about that size. */
    const add = (Service: string, bytes: number, version = 0) =>
      cluster.write(register(instance('node', { Service, Tags: [`${version}`.padEnd(bytes)] })))
    const imports = () => store.read((txn) => Array.from(txn.prefix('imported-services', ''), (row) => row.Service))
    return { cluster, transport, stream, events, add, imports }
  }
  const [a, b] = [side(1), side(2)]
  a.transport.ends = { sender: a.stream, receiver: b.stream, reverse: b.transport }
  b.transport.ends = { sender: b.stream, receiver: a.stream, reverse: a.transport }
  return { a, b, run: (ms: number, done?: () => boolean) => world.run(world.now + ms, done) }
}

suite('a pair of peering streams', () => {
  test('do not deadlock when both have more to write than the other has read', async () => {
    const { a, b, run } = setUp()
    for (const side of [a, b]) for (let n = 0; n < 300; n++) side.add(`s${n}`, 4_096)
    await run(3_000)
    assert.deepEqual([a.imports().length, b.imports().length, a.events, b.events], [300, 300, [], []])
    assert.ok(a.transport.queuedBytesMax >= WINDOW_BYTES && b.transport.queuedBytesMax >= WINDOW_BYTES)
  })

  test('keep importing while the peer does not read, queue little, and then send the newest version', async () => {
    const { a, b, run } = setUp()
    await run(100)
    a.transport.isStuck = true
    for (let version = 1; version <= 100; version++) {
      a.add('web', 16_384, version)
      await run(20)
    }
    b.add('db', 10)
    assert.ok(await run(1_000, () => a.imports().length === 1))
    assert.ok(a.transport.queuedBytesMax >= WINDOW_BYTES && a.transport.queuedBytesMax < 2 * WINDOW_BYTES)
    a.transport.isStuck = false
    a.transport.flush()
    assert.ok(await run(2_000, () => b.imports()[0]?.Tags?.[0]?.trim() === '100'))
  })

  test('skip a service that no peer would accept, and send the others', async () => {
    const { a, b, run } = setUp()
    a.add('huge', 9 << 20)
    a.add('web', 10)
    await run(1_000)
    assert.deepEqual(
      b.imports().map(({ Service }) => Service),
      ['web'],
    )
    assert.match(a.events.join('\n'), /^export huge: its \d+ bytes exceed the limit of 8388608$/)
  })

  test('send a service of many instances over several ticks, and then the next', async () => {
    const { a, b, run } = setUp()
    for (let n = 0; n < 700; n++) a.cluster.write(register(instance(`n${n}`, 'big')))
    a.add('web', 10)
    assert.ok(await run(1_000, () => b.imports().length === 701))
    assert.deepEqual([a.events, b.events], [[], []])
  })

  test('stop reading when small messages have decoded to much memory', async () => {
    const { a, run } = setUp()
    await run(100)
    a.cluster.commitMs = () => 3_000
    const receive = (Value: Uint8Array) =>
      a.stream.message(
        encodePeerMessage({
          type: 'response',
          Nonce: '1',
          ResourceURL: RESOURCE_URLS.service,
          ResourceID: 'web',
          Operation: UPSERT,
          Resource: { TypeUrl: RESOURCE_URLS.service, Value },
        }),
      )
    receive(encodeResource({ type: 'service', Name: 'web', Nodes: [instance('n1', 'web')] }).Value)
    await run(REPLAY_MS + 100)
    // These wait for the first version's commit.
    for (let n = 0; n < 2; n++) receive(Buffer.from('0a00'.repeat(10_000), 'hex'))
    await run(100)
    assert.ok(a.transport.pausesReading)
  })

  test('reject a malformed resource, and end on a malformed message', async () => {
    const { a, b, run } = setUp()
    const Resource = { TypeUrl: RESOURCE_URLS.service, Value: new Uint8Array([0x0a, 0x7f]) }
    await run(100)
    a.stream.message(
      encodePeerMessage({
        type: 'response',
        Nonce: '1',
        ResourceURL: Resource.TypeUrl,
        ResourceID: 'web',
        Resource,
        Operation: UPSERT,
      }),
    )
    await run(100)
    a.stream.message(new Uint8Array([0xff]))
    await run(100)
    assert.deepEqual(a.events, [
      'import web: failed to decode the resource: protobuf: unexpected end of message',
      'invalid',
    ])
    assert.deepEqual(b.events, ['lost'])
  })

  test('read a termination that the end of the connection follows at once', async () => {
    const { a, b, run } = setUp()
    await run(100)
    a.stream.terminate()
    a.transport.close()
    await run(100)
    assert.deepEqual([a.events, b.events], [['deleted'], ['terminated']])
  })
})
