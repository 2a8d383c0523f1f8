/**
 * A new server joins a busy leader over a slow link, so that several snapshots are taken during the transfer of one.
 * The state, the link, the write rate and the snapshot settings are all a hundredth of those of a real cluster.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RAFT_CONN_TYPE } from '../../src/agent/raft/channel.ts'
import type { Conn, ConnHandler, Host } from '../../src/host/host.ts'
import { Datacenter, runIn } from './agents/datacenter.ts'

const BYTES_PER_MS = 20
const PIECE_BYTES = 8 << 10

/** Limits what a Raft connection sends, with backpressure as from a socket. */
function throttle(conn: Conn, host: Host): Conn {
  const [write, open] = [conn.write.bind(conn), conn.open.bind(conn)]
  let handler: ConnHandler | undefined
  let isRaft: boolean | undefined
  const queue: Uint8Array[] = []
  function sendNext(): void {
    if (queue.length === 0) return handler?.drain?.()
    host.wake(host.now() + queue[0]!.length / BYTES_PER_MS, () => {
      write(queue.shift()!)
      sendNext()
    })
  }
  conn.open = (given) => {
    handler = given
    open(given)
  }
  conn.write = (bytes) => {
    isRaft ??= bytes[0] === RAFT_CONN_TYPE[0]
    if (!isRaft) return write(bytes)
    const wasIdle = queue.length === 0
    for (let at = 0; at < bytes.length; at += PIECE_BYTES) queue.push(bytes.subarray(at, at + PIECE_BYTES))
    if (wasIdle) sendNext()
    return false
  }
  return Object.defineProperty(conn, 'unsent', { get: () => queue.length })
}

class BusyDatacenter extends Datacenter {
  freeBytes: number | undefined
  readonly messages: string[] = []

  constructor() {
    super(1, { ofServers: { raft_snapshot_threshold: 164, raft_trailing_logs: 102 } })
    this.onLog = (_, { message }) => void this.messages.push(message)
    this.servers[0]!.onHost = (host) => {
      const { dial, disk } = host
      host.dial = async (...args) => throttle(await dial(...args), host)
      host.disk = async (...args) => {
        const opened = await disk(...args)
        return {
          ...opened,
          openLog: async () => ({ ...(await opened.openLog()), freeBytes: async () => this.freeBytes }),
        }
      }
    }
  }

  count(text: string): number {
    return this.messages.filter((message) => message.includes(text)).length
  }

  /** Writes five times a second. */
  writeUntil(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
    return this.until(what, async () => {
      await this.send('PUT /v1/kv/busy', String(this.world.now))
      return holds()
    })
  }

  async addServer(): Promise<void> {
    for (let n = 0; n < 3; n++) await this.json(`PUT /v1/kv/${n}`, 'x'.repeat(400_000))
    await this.writeUntil('a snapshot', () => this.count('snapshot complete') > 0)
    await this.add('new', { server: true }).start()
  }

  readonly health = () => this.send('GET /v1/operator/autopilot/health')
  readonly hasCaughtUp = async () => /^200 .*"Name":"new"/s.test(await this.health())
}

test('a new server catches up with one snapshot', () =>
  runIn(new BusyDatacenter(), async (dc) => {
    await dc.addServer()
    await dc.writeUntil('the new server is healthy', dc.hasCaughtUp)
    assert.ok(dc.count('snapshot complete') > 1)
    assert.deepEqual([dc.count('Installed remote snapshot'), dc.count('failed to send a snapshot')], [1, 0])
  }))

test('a leader without space for the log says so, until it has space again', () =>
  runIn(new BusyDatacenter(), async (dc) => {
    dc.freeBytes = 1 << 20
    await dc.addServer()
    await dc.writeUntil('the problem', async () => /cannot catch up within the 0 MiB/.test(await dc.health()))
    assert.equal(dc.count('needs more log than the leader may keep'), 1)
    dc.freeBytes = undefined
    await dc.writeUntil('the first transfer ends', () => dc.count('Installed remote snapshot') > 0)
    await dc.writeUntil('the new server is healthy', dc.hasCaughtUp)
  }))
