/**
 * Connections that begin with byte 8: gRPC, by which client agents since Consul 1.10 follow the health of services
 * (docs/internals/consul-versions.md), and ask for peerings (unary.ts). Each server answers from its own state, once that
 * is no older than what the asker has seen.
 */
import { limitReporter } from '../../base/limits.ts'
import type { Log } from '../../base/log.ts'
import type { Index, Millis } from '../../base/units.ts'
import type { HealthSubject } from '../../core/store/catalog/health-updates.ts'
import type { Store } from '../../core/store/store.ts'
import type { Conn, ConnHandler, Host } from '../../host/host.ts'
import { type Http2Call, serveHttp2 } from '../../host/http2/http2.ts'
import { ERRORS } from '../../model/errors.ts'
import type { Caller } from '../../model/rpc.ts'
import { SERVICE_HEALTH, SERVICE_HEALTH_CONNECT, type SubscribeRequest } from '../../model/subscribe.ts'
import { GRPC, GRPC_HEADERS, GrpcError, makeUnframe } from '../../wire/grpc/frames.ts'
import { SUBSCRIBE_PATH, subscribeRequest } from '../../wire/grpc/subscribe.ts'
import { decode, ProtobufError } from '../../wire/protobuf/protobuf.ts'
import type { FindRights } from '../acl/rights.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import type { Router } from '../dispatch/router.ts'
import type { Replica } from '../raft/replica.ts'
import type { Pool } from '../rpc/pool.ts'
import { grpcMeters } from '../telemetry/meters.ts'
import { type Answering, endCall, Follower } from './follower.ts'
import { makeForwarding } from './forward.ts'
import { makePublisher } from './publisher.ts'
import { type Begin, makeSlices } from './slices.ts'
import { answerUnary } from './unary.ts'

/** A request holds a name and a token. */
const REQUEST_BYTES_MAX = 64 << 10
/** Connections that are taken over in one turn: what they say at once is heard in the same. */
const ACCEPTED_MAX = 2
/** Between two looks at whether this server has caught up. */
const LOOK_MS: Millis = 20

/** Of so many tokens whose rights have changed it is remembered when. */
const CHANGED_MAX = 1_024

const RESET = new GrpcError(GRPC.aborted, 'another state took the place of this one: forget it and subscribe again')
const OTHER_RIGHTS = new GrpcError(GRPC.aborted, 'what the token may see has changed: forget it and subscribe again')
const STOPPING = new GrpcError(GRPC.unknown, 'subscription closed: this server is shutting down')
const BEHIND = new GrpcError(GRPC.unavailable, 'this server has not caught up with what was seen elsewhere')
const STREAMING_OFF = new GrpcError(GRPC.unimplemented, 'streaming is disabled on this server: rpc.enable_streaming')
const NO_LEADER = new GrpcError(GRPC.unknown, ERRORS['no-leader'].text)

export interface SubscribeParts {
  host: Pick<Host, 'now' | 'wake' | 'soon' | 'dial' | 'metrics'>
  config: Pick<RuntimeConfig, 'datacenter' | 'rpcHoldTimeout' | 'streaming'>
  store: Store
  replica: Pick<Replica, 'role' | 'status' | 'onReplaced' | 'stalled' | 'onStalled'>
  pool: Pick<Pool, 'call'>
  /** Who answers in other datacenters. */
  router: Pick<Router, 'of' | 'failed'>
  /** What tokens may do. */
  rights: FindRights
  /** Answers whatever is no stream. */
  limited: Caller
  log: Log
}

export interface Subscriptions {
  /** Takes over a connection. @returns what its events must be given to */
  accept(conn: Conn): ConnHandler
  /** Tells all who follow that this server stops; resolves when they have heard it. May be asked again. */
  stop(): Promise<void>
}

export function serveSubscriptions(parts: SubscribeParts): Subscriptions {
  const { host, config, store, replica, pool, log } = parts
  const begin = makeSlices(host)
  const beginAccept = makeSlices(host, ACCEPTED_MAX)
  const publisher = makePublisher(host, store, begin)
  const forwarding = makeForwarding(host, parts.router)
  const meters = grpcMeters(host.metrics)
  const reportLimit = limitReporter({ now: () => host.now(), metrics: host.metrics, log })
  const changed = new Map<string, Index>()
  let stopped = false
  replica.onReplaced(() => publisher.endAll(RESET))
  // Other servers know more.
  replica.onStalled((entry) => {
    if (entry !== undefined) publisher.endAll(BEHIND)
  })

  async function until(holds: () => boolean): Promise<boolean> {
    const end = host.now() + config.rpcHoldTimeout
    while (!holds()) {
      if (stopped || host.now() >= end) return false
      await new Promise<void>((done) => void host.wake(host.now() + LOOK_MS, done))
    }
    return !stopped
  }

  /** As with any read that may be stale: until a leader was heard of, nobody can say how old this state is. */
  const heard = () => replica.role().leader !== null || replica.status().lastContact !== null

  /** Where the log ends by the leader's word. An index beyond that was seen in another life of the cluster. */
  async function endOfLog(): Promise<Index> {
    const { leading, leader } = replica.role()
    if (leading || leader === null) return replica.status().lastIndex
    return (await pool.call(leader.address, 'Status.RaftStats', {})).LastIndex
  }

  /** @throws GrpcError when this server should not be asked now */
  async function catchUp(seen: Index): Promise<void> {
    if (replica.stalled() !== undefined) throw BEHIND
    if (!(await until(heard))) throw stopped ? STOPPING : NO_LEADER
    let needed = replica.status().commitIndex
    if (seen > needed) needed = Math.min(seen, await endOfLog().catch(() => seen))
    if (!(await until(() => store.applied >= needed))) throw stopped ? STOPPING : BEHIND
  }

  /** Whoever follows by the token comes again soon, and waits for something later than what it knows. */
  function noteChange(token: string): void {
    changed.delete(token)
    changed.set(token, store.applied)
    if (changed.size > CHANGED_MAX) changed.delete(changed.keys().next().value!)
  }

  async function subscribe(call: Http2Call, message: Uint8Array): Promise<Answering | undefined> {
    if (!config.streaming) throw STREAMING_OFF
    const request = decode(subscribeRequest, message)
    const { Datacenter: datacenter, Index: seen, Token: token } = request
    if (datacenter !== '' && datacenter !== config.datacenter) return forwarding.forward(call, datacenter, message)
    const subject = subjectOf(request)
    await catchUp(seen)
    log.trace('new subscription', { ...subject, index: seen })
    const rights = await parts.rights(token)
    const follower = new Follower(call, begin, reportLimit)
    const sight = { can: rights.can, since: changed.get(token) ?? 0 }
    const leave = publisher.follow(subject, sight, follower, seen > 0)
    const stay = rights.onEnd(() => {
      noteChange(token)
      follower.end(OTHER_RIGHTS)
    })
    return {
      drained: () => follower.drained(),
      gone() {
        stay()
        leave()
        follower.gone()
      },
    }
  }

  function answer(
    call: Http2Call,
    message: Uint8Array,
    refuse: (error: unknown) => undefined,
  ): Promise<Answering | undefined> {
    if (call.path === SUBSCRIBE_PATH) return subscribe(call, message).catch(refuse)
    const answering = answerUnary(parts.limited, call, message)
    answering.done.catch(refuse)
    return Promise.resolve(answering)
  }

  function onCall(call: Http2Call): void {
    const unframe = makeUnframe(REQUEST_BYTES_MAX)
    const ended = meters.stream()
    let answering: Promise<Answering | undefined> | undefined
    const refuse = (error: unknown): undefined => {
      endCall(call, asGrpcError(error))
    }
    call.open({
      data(chunk) {
        try {
          const [message] = unframe(chunk)
          if (message !== undefined) answering ??= answer(call, message, refuse)
        } catch (error) {
          refuse(error)
        }
      },
      end() {
        if (answering === undefined) refuse(new GrpcError(GRPC.invalidArgument, 'the request has no message'))
      },
      drain: () => void answering?.then((peer) => peer?.drained()),
      close() {
        ended()
        void answering?.then((peer) => peer?.gone())
      },
    })
    if (stopped) refuse(STOPPING)
  }

  const door = serveHttp2(GRPC_HEADERS, onCall, reportLimit)
  return {
    accept(conn) {
      const ended = meters.connection()
      return later(beginAccept, () => door.accept(conn), ended)
    },
    stop() {
      stopped = true
      publisher.endAll(STOPPING)
      forwarding.stop()
      return door.close()
    },
  }
}

/** @throws GrpcError */
function subjectOf(request: SubscribeRequest): HealthSubject {
  const { Topic: topic, NamedSubject: named, WildcardSubject: all } = request
  const service = named?.Key || request.Key
  if (topic !== SERVICE_HEALTH && topic !== SERVICE_HEALTH_CONNECT) {
    throw new GrpcError(GRPC.unimplemented, `topic ${topic} is not supported`)
  }
  if (all) throw new GrpcError(GRPC.invalidArgument, 'health is told of one service at a time')
  if (service === '') throw new GrpcError(GRPC.invalidArgument, 'the name of a service is missing')
  return { topic, service, peer: named?.PeerName || request.PeerName }
}

function asGrpcError(error: unknown): GrpcError {
  if (error instanceof GrpcError) return error
  if (error instanceof ProtobufError) return new GrpcError(GRPC.invalidArgument, error.message)
  return new GrpcError(GRPC.unknown, error instanceof Error ? error.message : String(error))
}

/** Taking over a connection takes a while, and hundreds may come at once. What it says before its turn is kept. */
function later(begin: Begin, accept: () => ConnHandler, ended: () => void): ConnHandler {
  let handler: ConnHandler | undefined
  let early: ((to: ConnHandler) => void)[] = []
  const tell = (run: (to: ConnHandler) => void) => {
    if (handler === undefined) early.push(run)
    else run(handler)
  }
  begin({
    next() {
      handler = accept()
      for (const run of early) run(handler)
      early = []
      return { done: true, value: undefined }
    },
  })
  return {
    data: (chunk) => tell((to) => to.data(chunk)),
    end: () => tell((to) => to.end()),
    drain: () => tell((to) => to.drain?.()),
    close(error) {
      ended()
      tell((to) => to.close(error))
    },
  }
}
