/**
 * A server for which the test acts as Raft leader. It receives its log over the Raft protocol, applies it and reports
 * its state, so any command can be applied in any order without a leader's validation.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import type { Index } from '../../../src/base/text/units.ts'
import type { Configuration, Entry, RaftReply, RaftRequest } from '../../../src/core/raft/messages.ts'
import { memoryRows } from '../../../src/core/store/engine/memory.ts'
import { encodeState } from '../../../src/wire/archive/snapshot.ts'
import { encodeCommand } from '../../../src/wire/raft/command.ts'
import { ReplyReader } from '../../../src/wire/raft/replies.ts'
import { encodeRequest } from '../../../src/wire/raft/requests.ts'
import { type AgentProcess, httpRequest, realConsul, startAgentProcess } from '../../support/process.ts'
import type { Step } from './commands.ts'

const RAFT = Uint8Array.of(1)
const ID = '99999999-0000-4000-8000-000000000001'
/** A closed port. A follower never calls its leader here. */
const LEADER = '127.0.0.1:1'
/** Maximum entries per append, as a real leader sends. */
const ENTRIES_MAX = 64

export interface Follower {
  readonly agent: AgentProcess
  /** Resets the state. @returns the index after which the next entries start, since log indexes only grow */
  reset(): Promise<Index>
  apply(steps: readonly Step[]): Promise<void>
  /** Returns the snapshot's `state.bin` once all entries are applied. */
  state(): Promise<Uint8Array>
  /** Resolves once reads reflect all entries. */
  applied(): Promise<void>
  stop(): Promise<void>
}

/** The binary of each kind; Consul's come from the environment. */
const COMMANDS = { ours: undefined, '1.8.7': realConsul(), '1.16.4': process.env.REAL_CONSUL_1_16 } as const

export async function startFollower(kind: keyof typeof COMMANDS): Promise<Follower> {
  const command = COMMANDS[kind]
  assert.ok(kind === 'ours' || command !== undefined, `there is no Consul ${kind} here`)
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-follower-'))
  const agent = await startAgentProcess(
    [
      ...['-server', '-bind=127.0.0.1', '-node=follower', `-node-id=${ID}`, `-data-dir=${folder}`],
      ...['-log-level=err'],
      ...(kind === '1.16.4' ? ['-hcl=ports { grpc_tls = -1 }'] : []),
    ],
    { wait: false, ...(command !== undefined && { command }) },
  )
  const { ports } = agent
  while (!(await isUp(ports.http))) {
    assert.ok(agent.child.exitCode === null, agent.output())
    await new Promise((done) => setTimeout(done, 20))
  }
  const send = await dial(ports.server)
  const configuration: Configuration = {
    servers: [
      { id: 'test', address: LEADER, suffrage: 'voter' },
      { id: ID, address: `127.0.0.1:${ports.server}`, suffrage: 'nonvoter' },
    ],
  }
  let term = 1
  let last = { index: 0, term: 0 }

  const append = async (entries: Entry[]) => {
    const commit = entries.at(-1)!.index
    const body = { type: 'append', term, leader: LEADER, prevIndex: last.index, prevTerm: last.term, entries, commit }
    const reply = await send(body as RaftRequest)
    assert.ok(reply.type === 'append' && reply.success, `not appended: ${JSON.stringify(reply)}\n${agent.output()}`)
    last = { index: commit, term }
  }

  const follower: Follower = {
    agent,

    async reset() {
      const index = last.index + 1
      const state = Buffer.concat([...encodeState(memoryRows().snapshot(), 0)])
      term += 1
      const body = { lastIndex: index, lastTerm: term, configuration, configurationIndex: index, size: state.length }
      const reply = await send({ type: 'install', term, leader: LEADER, ...body }, state)
      assert.ok(reply.type === 'install' && reply.success, `not restored: ${agent.output()}`)
      last = { index, term }
      return index
    },

    async apply(steps) {
      const entries: Entry[] = []
      for (const { index, command } of steps) {
        for (let at = (entries.at(-1)?.index ?? last.index) + 1; at < index; at++)
          entries.push({ index: at, term, type: 'noop', data: new Uint8Array(), extensions: null })
        entries.push({ index, term, type: 'command', data: encodeCommand(command), extensions: null })
      }
      for (let at = 0; at < entries.length; at += ENTRIES_MAX) await append(entries.slice(at, at + ENTRIES_MAX))
    },

    async state() {
      for (;;) {
        const archive = await snapshotOf(ports.http)
        const tar = gunzipSync(archive)
        const { Index } = JSON.parse(memberOf(tar, 'meta.json').toString()) as { Index: number }
        // The snapshot may have been taken before all entries were applied.
        if (Index === last.index) return memberOf(tar, 'state.bin')
        await new Promise((done) => setTimeout(done, 1))
      }
    },

    async applied() {
      await follower.state()
    },

    async stop() {
      send.close()
      await agent.kill()
      rmSync(folder, { recursive: true, force: true })
    },
  }
  return follower
}

async function isUp(port: number): Promise<boolean> {
  const response = await httpRequest(port, 'GET', '/v1/status/leader').catch(() => undefined)
  return response?.status === 200
}

type RaftClient = ((body: RaftRequest, following?: Uint8Array) => Promise<RaftReply>) & { close(): void }

async function dial(port: number): Promise<RaftClient> {
  const socket: Socket = connect({ host: '127.0.0.1', port, noDelay: true })
  await new Promise((done, fail) => socket.once('connect', done).once('error', fail))
  const reader = new ReplyReader()
  let pending: { type: RaftRequest['type']; done(reply: RaftReply): void; fail(error: Error): void } | undefined
  socket.on('data', (chunk) => {
    reader.push(
      chunk as Buffer,
      () => pending?.type,
      (response) => {
        const { done, fail } = pending!
        pending = undefined
        if (response.ok) done(response.body)
        else fail(new Error(response.error))
      },
    )
  })
  socket.on('close', () => pending?.fail(new Error('the server closed the connection')))
  socket.on('error', () => {})
  socket.write(RAFT)
  const send = (body: RaftRequest, following?: Uint8Array) =>
    new Promise<RaftReply>((done, fail) => {
      pending = { type: body.type, done, fail }
      socket.write(encodeRequest(body))
      if (following !== undefined) socket.write(following)
    })
  return Object.assign(send, { close: () => void socket.destroy() })
}

export async function snapshotOf(port: number): Promise<Uint8Array> {
  const response = await fetch(`http://127.0.0.1:${port}/v1/snapshot?stale`)
  const body = new Uint8Array(await response.arrayBuffer())
  assert.equal(response.status, 200, Buffer.from(body).toString())
  return body
}

export function memberOf(tar: Buffer, wanted: string): Buffer {
  for (let at = 0; tar[at] !== 0;) {
    const name = tar.toString('latin1', at, at + 100).replace(/\0.*/s, '')
    const size = Number.parseInt(tar.toString('latin1', at + 124, at + 136), 8)
    if (name === wanted) return tar.subarray(at + 512, at + 512 + size)
    at += 512 + Math.ceil(size / 512) * 512
  }
  throw new Error(`the archive has no ${wanted}`)
}
