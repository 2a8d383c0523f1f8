/**
 * Drives one gossip pool: encodes and decodes packets (streams are in streams.ts), performs the core's effects on the
 * host, and settles pending requests. The protocol is in core/gossip, and the caller supplies the admission rules.
 */
import { messageOf } from '../../base/message-of.ts'
import { labelled } from '../../base/metrics.ts'
import type { Random } from '../../base/random.ts'
import type { Millis } from '../../base/units.ts'
import { type MemberlistConfig, SERF } from '../../core/gossip/config.ts'
import { poolMember } from '../../core/gossip/members.ts'
import {
  type Candidate,
  type GossipAddress,
  GossipKeyring,
  type KeyOutcome,
  makeSerf,
  type SerfEffect,
  type SerfInput,
  type SerfMember,
} from '../../core/gossip/serf.ts'
import { drive } from '../../host/drive.ts'
import type { Cancel, Host } from '../../host/host.ts'
import { SEAL_BYTES, seal } from '../../wire/gossip/crypto.ts'
import { decodePacket, encodePacket } from '../../wire/gossip/gossip.ts'
import { gossipCodec } from '../../wire/gossip/serf.ts'
import { poolMeters } from '../telemetry/pool-meters.ts'
import { parseJoin, resolveJoin } from './addresses.ts'
import { bindBoth } from './bind.ts'
import type { PoolKeys } from './keyring.ts'
import type { GossipPool, GossipTunnel, MemberEvent, PoolName, QueryResults } from './pool.ts'
import type { SerfSnapshot } from './serf-snapshot.ts'
import { makeStreams } from './streams.ts'

/** Interval of the queue depth metrics, as in memberlist. */
const QUEUES_MS: Millis = 30_000

const NO_OUTCOME: KeyOutcome = { messages: {}, keys: {}, primaryKeys: {}, nodes: 0, error: '' }

export interface PoolDeps {
  host: Host
  /** The agent's role, which names the logger. */
  role: 'server' | 'client'
  pool: PoolName
  name: string
  bind: GossipAddress
  advertise: string
  tags: Record<string, string>
  memberlist: MemberlistConfig
  keyring: PoolKeys
  /** Persists the pool's members across restarts. */
  snapshot?: SerfSnapshot | undefined
  reconnectTimeoutMs?: Millis
  tunnel?: GossipTunnel | undefined
  /** Whether a member may have this address. By default all are allowed. */
  allowed?: ((address: string) => boolean) | undefined
  verifyIncoming: boolean
  verifyOutgoing: boolean
  rejectionReason(candidates: readonly Candidate[]): string | undefined
  onMember(event: MemberEvent, member: SerfMember): void
  onUserEvent(name: string, payload: Uint8Array | null, time: number): void
  /** Handles an incoming query. @param respond sends the response; call it once, before the query times out */
  onQuery?(name: string, payload: Uint8Array | null, respond: (payload: Uint8Array) => void): void
}

type Request = SerfInput extends infer Input
  ? Input extends { ticket: number }
    ? Omit<Input, 'ticket'>
    : never
  : never

/** @throws an error with Consul's message if the port cannot be bound; nothing is left open */
export async function openPool(deps: PoolDeps): Promise<GossipPool> {
  const { host, pool, tunnel } = deps
  const log = host.log.named(deps.role)
  const logs = { serf: log.named('serf').named(pool), memberlist: log.named('memberlist').named(pool) }
  const keyring = new GossipKeyring(deps.keyring.keys)
  const options = { keyring, verifyIncoming: deps.verifyIncoming }
  const sealingKey = () => (deps.verifyOutgoing ? keyring.keys[0] : undefined)
  const waiting = new Map<number, { done(joined: number): void; refused(error: Error): void }>()
  const keyRequests = new Map<number, (outcome: KeyOutcome) => void>()
  const queries = new Map<number, QueryResults>()
  const metrics = labelled(host.metrics, { network: pool })
  const meters = poolMeters(metrics)
  let nextId = 1
  let stopped = false

  const streams = makeStreams({
    host,
    tunnel,
    options,
    sealingKey,
    meters,
    log: logs.memberlist,
    timeoutMs: deps.memberlist.tcpTimeoutMs,
    dispatch: (input) => driven.send(input),
    dispatchNow: (input) => driven.sendNow(input),
    nextId: () => nextId++,
  })
  const { udp, tcp } = await bindBoth(deps, receivePacket, streams.accept)
  const port = udp.address.port
  const serf = makeSerf({
    name: deps.name,
    address: { host: deps.advertise, port },
    tags: deps.tags,
    memberlist: deps.memberlist,
    // Losing a node name conflict would stop the server's gossip, so servers only log conflicts.
    serf: {
      ...SERF,
      resolveConflicts: deps.role === 'client',
      reconnectTimeoutMs: deps.reconnectTimeoutMs ?? SERF.reconnectTimeoutMs,
    },
    codec: gossipCodec,
    random: host.random,
    now: host.now(),
    rejectionReason: deps.rejectionReason,
    keyring,
    encryptionOverhead: () => (sealingKey() === undefined ? 0 : SEAL_BYTES),
    allowed: deps.allowed,
    clocks: deps.snapshot?.clocks,
    metrics,
    gossiped: (startedAt) => meters.gossip.add(host.now() - startedAt),
  })
  // Run timers after pending packets, so that a busy process does not mark other members as suspect because of its own
  // delay.
  const driven = drive(serf, { ...host, wake: (at, run) => host.wake(at, () => host.soon(run)) }, perform)
  driven.flush()
  let cancelQueues: Cancel = () => {}
  const measureQueues = () => {
    meters.queues((kind) => serf.queued(kind))
    cancelQueues = host.wake(host.now() + QUEUES_MS, measureQueues)
  }
  measureQueues()

  function receivePacket(bytes: Uint8Array, from: GossipAddress): void {
    if (stopped) return
    const { messages, errors } = decodePacket(bytes, options)
    meters.packetIn.add(bytes.length)
    if (errors.length > 0) meters.decodeError.add(errors.length)
    for (const error of errors) logs.memberlist.error(`memberlist: ${error} from=${from.host}:${from.port}`)
    if (messages.length > 0) driven.send({ kind: 'packet', from, messages })
  }

  function perform(effect: SerfEffect): void {
    // Record the Lamport clocks in the Serf snapshot on every effect except sends, which are frequent. Any clock change
    // is soon followed by another effect.
    if (effect.kind !== 'send') deps.snapshot?.onClocks(serf.clocks())
    switch (effect.kind) {
      case 'send': {
        const packet = encodePacket(effect.parts, { crc: effect.crc, compress: true })
        const key = sealingKey()
        const sent = key === undefined ? packet : seal(key, host.random.bytes(12), packet)
        meters.packetOut.add(sent.length)
        if (tunnel?.carries(effect.to.name)) tunnel.send(effect.to.name, sent)
        else udp.send(sent, effect.to)
        return
      }
      case 'open-stream':
        streams.request(effect)
        return
      case 'answer-stream':
        streams.respond(effect.id, effect.message)
        return
      case 'log':
        logs[effect.part][effect.level](effect.message, effect.fields)
        return
      case 'member':
        meters.member(effect.event)
        deps.snapshot?.onMember(effect.event, effect.member)
        deps.onMember(effect.event, effect.member)
        return
      case 'user-event':
        meters.event(effect.name)
        deps.onUserEvent(effect.name, effect.payload, effect.time)
        return
      case 'done':
        settle(effect.ticket)?.done(effect.joined)
        return
      case 'refused':
        settle(effect.ticket)?.refused(new Error(effect.message))
        return
      case 'keys':
        keyRequests.get(effect.ticket)?.(effect.outcome)
        keyRequests.delete(effect.ticket)
        return
      case 'keys-changed':
        deps.keyring.save(keyring.keys).catch((error: unknown) => {
          logs.serf.error('serf: Failed to write keyring file', { error: messageOf(error) })
        })
        return
      case 'give-way':
        void stop()
        return
      case 'query':
        deps.onQuery?.(effect.query.Name, effect.query.Payload, (payload) => {
          driven.send({ kind: 'respond', query: effect.query, payload })
        })
        return
      case 'query-ack':
        queries.get(effect.ticket)?.acks.push(effect.from)
        return
      case 'query-response':
        queries.get(effect.ticket)?.responses.set(effect.from, effect.payload)
        return
    }
  }

  async function resolve(text: string): ReturnType<typeof resolveJoin> {
    const name = text.endsWith('/') ? text.slice(0, -1) : undefined
    return tunnel?.carries(name) ? { at: [{ host: name, port, name }] } : resolveJoin(host, text, port)
  }

  function settle(ticket: number) {
    const waiter = waiting.get(ticket)
    waiting.delete(ticket)
    queries.delete(ticket)
    return waiter
  }

  function submit(request: Request, onTicket?: (ticket: number) => void): Promise<number> {
    if (stopped) return Promise.reject(new Error('the agent is shutting down'))
    return new Promise((done, refused) => {
      const ticket = nextId++
      waiting.set(ticket, { done, refused })
      onTicket?.(ticket)
      driven.send({ ...request, ticket } as SerfInput)
    })
  }

  async function stop(): Promise<void> {
    if (stopped) return
    stopped = true
    deps.snapshot?.onClocks(serf.clocks())
    if (serf.member(deps.name)?.status === 'alive') logs.serf.warn('serf: Shutdown without a Leave')
    driven.stop()
    cancelQueues()
    streams.stop()
    for (const { refused } of waiting.values()) refused(new Error('the agent is shutting down'))
    waiting.clear()
    for (const done of keyRequests.values()) done({ ...NO_OUTCOME, error: 'the agent is shutting down' })
    keyRequests.clear()
    await Promise.all([udp.close(), tcp.close(), deps.snapshot?.stop()])
  }

  return {
    port,
    serf,
    members: () => serf.members().map(poolMember),
    key: () => keyring.keys[0],
    async join(texts) {
      const found = await Promise.all(texts.map(resolve))
      const unresolved = found.flatMap(({ problem }) => problem ?? [])
      for (const problem of unresolved) logs.memberlist.warn(`memberlist: ${problem}`)
      return submit({ kind: 'join', addresses: found.flatMap(({ at }) => at), unresolved, ignoreOldEvents: true })
    },
    async leave() {
      await deps.snapshot?.leave()
      await submit({ kind: 'leave' })
    },
    forceLeave: (name, prune) => submit({ kind: 'force-leave', name, prune }).then(() => {}),
    fire: (name, payload, coalesce) => submit({ kind: 'user-event', name, payload, coalesce }).then(() => {}),
    setTags: (tags) => submit({ kind: 'set-tags', tags }).then(() => {}),
    async query(params) {
      const results: QueryResults = { acks: [], responses: new Map() }
      await submit({ kind: 'query', ...params }, (ticket) => queries.set(ticket, results))
      return results
    },
    keys(params) {
      return new Promise((done) => {
        const ticket = nextId++
        keyRequests.set(ticket, done)
        driven.send({ kind: 'keys', ticket, ...params })
      })
    },
    rejoin() {
      const previous = deps.snapshot?.previous ?? []
      if (previous.length === 0) return
      const known = previous.map(({ name, address }) => ({ name, text: address, address: parseJoin(address, port) }))
      driven.send({ kind: 'rejoin', previous: shuffled(known, host.random) })
    },
    receivePacket,
    acceptStream: streams.accept,
    stop,
  }
}

function shuffled<T>(items: readonly T[], random: Random): T[] {
  const out = [...items]
  for (let i = out.length - 1; i > 0; i--) {
    const j = random.int(i + 1)
    const swapped = out[i]!
    out[i] = out[j]!
    out[j] = swapped
  }
  return out
}
