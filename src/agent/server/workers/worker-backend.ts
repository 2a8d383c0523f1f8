/** A worker's copy of the state, and the `RpcBackend` on top of it that the HTTP and DNS handlers use. */

import type { Index } from '../../../base/text/units.ts'
import { memoryRows } from '../../../core/store/engine/memory.ts'
import { makeStore } from '../../../core/store/store.ts'
import type { Host } from '../../../host/host.ts'
import { receiveBroadcast } from '../../../host/workers/broadcast.ts'
import type { Channel } from '../../../host/workers/channel.ts'
import type { Caller, Method, Reply } from '../../../model/rpc.ts'
import type { RpcBackend } from '../../../serve/backend.ts'
import { Reader } from '../../../wire/msgpack/msgpack.ts'
import { ChunkAssembler } from '../../../wire/raft/chunking.ts'
import { methodCodec } from '../../../wire/rpc/methods.ts'
import type { DenialRecorder } from '../../acl/denials/recorder.ts'
import { identityOf } from '../../acl/identity.ts'
import { authorizeWith } from '../../acl/resolved-token.ts'
import { serverResolver } from '../../acl/resolver.ts'
import { secondaryResolvers } from '../../acl/secondary-resolvers.ts'
import { methodTable } from '../../dispatch/method-table.ts'
import { releaseUnusedMemory } from '../../telemetry/unused-memory.ts'
import { applyPacked } from './entries.ts'
import type { FeedMessage, MainApi, Settings, WorkerApi, WorkerData } from './protocol.ts'
import type { SharedStatus } from './shared-status.ts'
import { importState } from './state-copy.ts'
import { workerCaller } from './worker-caller.ts'

type ReloadHandler = (reloaded: Settings['reloadable']) => void

export interface WorkerBackendDeps {
  data: WorkerData
  host: Host & { denials?: DenialRecorder | undefined }
  status: SharedStatus
  channel: Channel<WorkerApi, MainApi>
}

export function workerBackend({ data, host, status, channel }: WorkerBackendDeps) {
  const { config } = data
  let { settings } = data
  const reloadHandlers: ReloadHandler[] = []
  const onReload = (handler: ReloadHandler) => {
    reloadHandlers.push(handler)
    handler(settings.reloadable)
  }
  const rows = memoryRows()
  const store = makeStore(rows)
  const stopReleasing = releaseUnusedMemory({ host, rows })
  const chunks = new ChunkAssembler()
  /** Resolves once the first copy of the state is loaded. */
  const loaded = new Promise<void>((resolve) => store.onReplace(resolve))
  let restoredAt: Index | undefined

  const feed = receiveBroadcast<FeedMessage>(data.feed, (message) => {
    if (message.kind === 'state') {
      restoredAt = message.restoredAt
      return importState(channel.readStream(message.stream), { store, chunks }).then(() => {})
    }
    if (message.kind === 'entries') return applyPacked({ store, chunks }, host.scheduler, message.packed)
    settings = message.settings
    for (const handler of reloadHandlers) handler(settings.reloadable)
    return undefined
  })
  /** Applies all that the main thread has published. @returns false if this worker must not serve reads now */
  const catchUp = () => feed.catchUp() && !settings.rateLimited

  const call: Caller['call'] = async (method, args, context) =>
    decodeReply(method, await channel.call('rpc', { method, args }, context?.signal))
  const tokens = { get: (kind: keyof Settings['tokens']) => settings.tokens[kind] }
  const log = host.log.named('server').named('acl')
  /** The main thread catches up with the leader before it refuses the token, and this worker then with it. */
  function awaitToken(Token: string): Promise<unknown> | undefined {
    if (status.isLeader()) return undefined
    return call('ACL.TokenRead', { Token, TokenID: Token, TokenIDType: 'secret', AllowStale: true }).then(catchUp)
  }
  const resolverDeps = { config, host, tokens, store, log, caller: { call }, serverSecret: '', catchUp: awaitToken }
  const resolveToken = serverResolver({ ...resolverDeps, secondaryResolvers })
  if (host.callers !== undefined)
    host.callers.identityOf = (token, activity) => identityOf(resolveToken, token, activity)
  if (host.denials !== undefined) host.denials.tokens = { resolveToken, defaultToken: () => tokens.get('default') }
  const caller = workerCaller({
    host,
    config,
    store,
    status,
    resolveToken,
    catchUp,
    onReload,
    methods: methodTable(config, host),
    restoredAt: () => restoredAt,
    main: { call, verifyLeader: oncePerTick(host, () => channel.call('verifyLeader', null)) },
  })
  const stopping = new AbortController()

  const backend: RpcBackend = {
    call: caller.call,
    peek: caller.peek,
    async cached(method, args, context) {
      const cached = await channel.call('cached', { method, args }, context?.signal)
      return { ...cached, reply: decodeReply(method, cached.reply) }
    },
    self: {
      nodeName: config.nodeName,
      nodeId: data.nodeId,
      datacenter: config.datacenter,
      dev: config.dev,
      domain: config.dns.domain,
    },
    now: host.now,
    date: host.date,
    stopping: stopping.signal,
    scheduler: host.scheduler,
    random: host.random,
    log: host.log,
    registry: host.metrics,
    callers: host.callers,
    denials: host.denials,
    uses: host.uses,
    authorize: authorizeWith(resolveToken),
    resolveToken,
    tokens,
  }

  return {
    backend,
    catchUp,
    loaded,
    onReload,
    /** Ends blocking queries. */
    stop() {
      caller.stop()
      stopReleasing()
      stopping.abort()
    },
  }
}

function decodeReply<M extends Method>(method: M, bytes: Uint8Array): Reply<M> {
  return methodCodec(method)!.reply.read(new Reader(bytes)) as Reply<M>
}

/** The callers of one event loop tick share a call, which is made after all of them have asked. */
function oncePerTick(host: Pick<Host, 'soon'>, run: () => Promise<void>): () => Promise<void> {
  let next: Promise<void> | undefined
  return () => {
    next ??= new Promise<void>((resolve) => host.soon(resolve)).then(() => {
      next = undefined
      return run()
    })
    return next
  }
}
