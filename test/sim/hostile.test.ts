/**
 * Fuzzes a Raft core with well-formed but nonsensical requests, and with corrupted request streams passed through the
 * real decoder. The server may reject requests or close the connection, but it must not crash or lose committed
 * entries.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Random, seededRandom } from '../../src/base/random.ts'
import type { Entry, EntryType, RaftEffect, RaftInput, RaftRequest } from '../../src/core/raft/messages.ts'
import { makeRaft, type Raft } from '../../src/core/raft/raft.ts'
import { MsgpackError } from '../../src/wire/msgpack/msgpack.ts'
import { decodeConfiguration, decodePeers, encodeConfiguration } from '../../src/wire/raft/log.ts'
import { encodeReply, encodeRequest, RequestReader } from '../../src/wire/raft/raft.ts'

const SERVERS = [1, 2, 3].map((n) => ({ id: `s${n}`, address: `10.0.0.${n}:8300`, suffrage: 'voter' as const }))
const TIMING = { heartbeatTimeoutMs: 1000, electionTimeoutMs: 1000, leaderLeaseTimeoutMs: 500, commitTimeoutMs: 50 }

/** A single server whose effects complete immediately: writes are instant and snapshots always arrive intact. */
class FuzzedServer {
  readonly committed: Entry[] = []
  responses = 0
  commits = 0
  now = 0
  private base = 0
  private readonly raft: Raft
  private requests = 0

  constructor(random: Random) {
    this.raft = makeRaft({
      id: 's1',
      address: SERVERS[0]!.address,
      timing: TIMING,
      random,
      preVote: true,
      trailingLogs: 4,
      appendEntriesMax: 8,
      codec: {
        encode: encodeConfiguration,
        decode: (type, data) => (type === 'configuration' ? decodeConfiguration(data) : decodePeers(data)),
      },
      saved: { hardState: { term: 0, votedTerm: 0, votedFor: '', floor: null }, snapshot: null, entries: [] },
      now: 0,
    })
    this.step({ kind: 'bootstrap', configuration: { servers: SERVERS } })
  }

  receive(body: RaftRequest): void {
    this.step({ kind: 'request', id: ++this.requests, body })
  }

  step(input: RaftInput | { kind: 'tick' }): void {
    this.raft.step(this.now, input)
    for (let effects = this.raft.take(); effects.length > 0; effects = this.raft.take()) {
      for (const effect of effects) this.perform(effect)
    }
  }

  get status() {
    return this.raft.status(this.now)
  }

  private perform(effect: RaftEffect): void {
    switch (effect.kind) {
      case 'persist':
        this.raft.step(this.now, { kind: 'persisted', write: effect.write })
        return
      case 'restore':
        this.base = effect.meta.index
        this.committed.length = 0
        this.raft.step(this.now, { kind: 'restored', id: effect.id, ok: true })
        return
      case 'commit':
        for (const entry of effect.entries) {
          assert.equal(entry.index, this.base + this.committed.length + 1, 'commits follow one another')
          this.committed.push(entry)
          this.commits++
        }
        this.raft.step(this.now, { kind: 'applied', index: effect.entries.at(-1)!.index })
        return
      case 'respond':
        this.responses++
        encodeReply(effect.body)
        return
      default:
        return
    }
  }
}

/** Mostly a number close to `near`, sometimes a small one, and rarely a huge one. */
function someNumber(random: Random, near: number): number {
  const draw = random.float()
  if (draw < 0.7) return Math.max(0, near + random.int(9) - 4)
  if (draw < 0.95) return random.int(12)
  return Math.floor(random.float() * Number.MAX_SAFE_INTEGER)
}

function someRequest(random: Random, server: FuzzedServer): RaftRequest {
  const { term: own, lastIndex: last, lastTerm: newest } = server.status
  const plausible = random.float() < 0.4
  const term = plausible ? own : someNumber(random, own)
  const candidate = SERVERS[random.int(3)]!.address
  const lastIndex = plausible ? last : someNumber(random, last)
  const lastTerm = plausible ? newest : someNumber(random, own)
  const configuration = { servers: SERVERS.slice(0, random.int(4)) }
  switch (random.int(6)) {
    case 0:
      return { type: 'vote', term, candidate, lastIndex, lastTerm, leadershipTransfer: random.float() < 0.3 }
    case 1:
      return random.float() < 0.2
        ? { type: 'timeout-now', term: random.float() < 0.5 ? null : term, resumesOnReply: term % 2 === 0 }
        : {
            type: 'install',
            term,
            leader: candidate,
            lastIndex,
            lastTerm,
            configuration,
            configurationIndex: someNumber(random, lastIndex),
            size: 0,
          }
    default:
      return {
        type: 'append',
        term,
        leader: candidate,
        prevIndex: lastIndex,
        prevTerm: lastTerm,
        entries: random.float() < 0.2 ? null : someEntries(random, lastIndex, term),
        commit: someNumber(random, last),
      }
  }
}

const TYPES: EntryType[] = ['command', 'command', 'noop', 'barrier', 'configuration', 'add-peer', 'remove-peer']

function someEntries(random: Random, after: number, term: number): Entry[] {
  return Array.from({ length: random.int(4) }, (_, n) => {
    const type = TYPES[random.int(TYPES.length)]!
    const plausible = type === 'configuration' && random.float() < 0.7
    return {
      index: random.float() < 0.95 ? after + 1 + n : someNumber(random, after),
      term: random.float() < 0.8 ? term : someNumber(random, term),
      type,
      data: plausible
        ? encodeConfiguration({ servers: SERVERS.slice(0, 1 + random.int(3)) })
        : random.bytes(random.int(20)),
      extensions: null,
    }
  })
}

function corrupt(random: Random, bytes: Uint8Array): Uint8Array {
  const out = [...bytes]
  for (let n = random.int(3); n >= 0; n--) {
    const at = random.int(out.length + 1)
    const draw = random.int(4)
    if (draw === 0) out[Math.min(at, out.length - 1)] = random.int(256)
    else if (draw === 1) out.splice(at, random.int(8))
    else if (draw === 2) out.splice(at, 0, ...random.bytes(random.int(8)))
    else out.splice(at, 0, ...out.slice(at, at + random.int(16)))
  }
  return Uint8Array.from(out)
}

/** Asserts that committed entries are unchanged, unless a snapshot has replaced them. */
function assertCommittedKept(server: FuzzedServer, before: readonly Entry[]): void {
  if (server.committed.length < before.length) return
  for (const [n, entry] of before.entries()) assert.equal(server.committed[n], entry, 'a committed entry was replaced')
}

test('nonsensical requests do not crash the server or replace committed entries', () => {
  let responses = 0
  let commits = 0
  for (let seed = 1; seed <= 150; seed++) {
    const random = seededRandom(seed)
    const server = new FuzzedServer(random)
    for (let n = 0; n < 120; n++) {
      const before = server.committed.slice()
      server.now += random.int(300)
      if (random.float() < 0.1) server.step({ kind: 'tick' })
      server.receive(someRequest(random, server))
      assertCommittedKept(server, before)
    }
    responses += server.responses
    commits += server.commits
  }
  assert(responses > 10_000, `only ${responses} answers`)
  assert(commits > 300, `only ${commits} commits`)
})

test('a corrupted stream yields a decoding error or requests that the server survives', () => {
  let read = 0
  let broken = 0
  for (let seed = 1; seed <= 400; seed++) {
    const random = seededRandom(seed * 31)
    const server = new FuzzedServer(random)
    const stream = Buffer.concat(Array.from({ length: 6 }, () => encodeRequest(someRequest(random, server))))
    const bytes = corrupt(random, stream)
    const reader = new RequestReader()
    try {
      for (let at = 0; at < bytes.length; ) {
        const size = 1 + random.int(80)
        for (const incoming of reader.push(bytes.subarray(at, at + size))) {
          if (incoming.kind !== 'request') continue
          read++
          server.receive(incoming.body)
        }
        at += size
      }
    } catch (error) {
      assert(error instanceof MsgpackError, String(error))
      broken++
    }
  }
  assert(read > 400, `only ${read} were read`)
  assert(broken > 100, `only ${broken} broke`)
})
