/**
 * One agent: its identity, its data directory, its part in the cluster (server.ts or client.ts) and its doors. Embedders hold what
 * this file returns; everything with a meaning of Consul's own is decided further down.
 */
import { close, Ends, stop as stopPart } from '../base/ends.ts'
import { joinHostPort, socketPath } from '../base/host-port.ts'
import type { Log } from '../base/log.ts'
import { messageOf } from '../base/message-of.ts'
import type { Interval } from '../base/metrics.ts'
import { type Index, type Instant, NANOS_PER_MS } from '../base/units.ts'
import type { Address, Host, Listener } from '../host/host.ts'
import { makeCertifier } from '../host/x509/certifier.ts'
import { ConsulError } from '../model/errors.ts'
import type { Caller } from '../model/rpc.ts'
import { type AgentTokens, openTokens } from './acl/tokens.ts'
import type { IntroduceParts, Introduction } from './automatic/introduce.ts'
import { makeReloads } from './config/reload.ts'
import type { RuntimeConfig } from './config/runtime.ts'
import { secretsIn } from './config/secrets.ts'
import { openDns, openHttp } from './doors.ts'
import type { NodeParts, RunningNode } from './node.ts'
import { findNodeId } from './node-id.ts'
import { startTelemetry } from './telemetry/telemetry.ts'
import { watchExpiry } from './tls/expiry.ts'
import { makeHandshakeLog } from './tls/handshake-log.ts'
import { openTls } from './tls/tls.ts'

export interface Agent extends Caller {
  readonly nodeName: string
  readonly nodeId: string
  readonly datacenter: string
  /** URL of the first HTTP door, or else of the first of HTTPS, without a final slash; "" when there is none. */
  readonly http: string
  /** Where DNS is answered, over UDP and TCP; undefined when it is not. */
  readonly dns: Address | undefined
  /** Resolves once a leader answers and this node is in the catalog. Rejects when the agent is stopped before. */
  readonly ready: Promise<void>
  /** Resolves once all is closed; rejects when the agent has ended itself because it could not go on. */
  readonly ended: Promise<void>
  /** Leaves the cluster in good order; the doors stay open until `stop`. */
  leave(): Promise<void>
  /** Reads the configuration again and takes up what can change. Rejects with what is wrong; nothing changes then. */
  reload(): Promise<void>
  /** Closes the doors and lets go of the disk; what was acknowledged stays. May be called again. */
  stop(): Promise<void>
}

/** The cluster is asked by embedders before they call it ready; it answers within an election. */
const READY_WAIT_MS = 60_000
/** A client agent knows at once that it knows no server. */
const READY_PAUSE_MS = 50

export interface StartOptions {
  /** Called once it is known who this agent is, before it does anything that others can see. */
  identified?(nodeId: string): void
  /** Called once the agent measures itself, with what gives the numbers of the last interval that has ended. */
  measuring?(latest: () => Interval): void
  /**
   * Reads the configuration again from where it came. Throws what is wrong with it.
   * @param given settings that count where nothing else is said: from the servers (auto_config)
   */
  reread?(given?: Record<string, unknown>): RuntimeConfig | Promise<RuntimeConfig>
  /** Called with what a reload has brought, once all of it holds. */
  reloaded?(config: RuntimeConfig): void
  /** Gives up a start that waits for servers, as that of a client agent without a certificate does. */
  signal?: AbortSignal
}

/**
 * @throws an error that names the address, file or setting that is in the way; nothing is left open then
 */
export async function startAgentOn(given: RuntimeConfig, bare: Host, options: StartOptions = {}): Promise<Agent> {
  const hideSecrets = ({ said }: RuntimeConfig) => {
    for (const secret of secretsIn(said)) bare.log.secrets.hide(secret)
  }
  let config = given
  hideSecrets(config)
  const life = makeLife(config, bare.log)
  const { ends, ended, stop } = life
  try {
    const disk = ends.adopt(await bare.disk(config.dataDir, config.encryption), close)
    const nodeId = await findNodeId(config, bare, disk)
    const { dataDir, server } = config
    const telemetry = await startTelemetry(config.telemetry, bare, { nodeId, dataDir, server }, ends)
    const measured = telemetry.registry
    options.measuring?.(() => measured.latest())
    const host = { ...bare, metrics: measured }
    options.identified?.(nodeId)
    const stopAgent = (failure?: Error) => void stop(failure).catch(() => {})
    const tls = await openTls(config, makeHandshakeLog(host))
    const tokens = await openTokens(config.acl, disk, host.log)
    const certifier = ends.adopt(makeCertifier(), stopPart)
    const expiry = watchExpiry(host, host.log)
    ends.defer(expiry.stop)
    expiry.watch(config.tls.internalRpc.terms.cert)
    const introduction = await introduced({ config, host, disk, tls, tokens, certifier, expiry }, options)
    if (introduction !== undefined) {
      config = introduction.config
      hideSecrets(config)
      await tokens.configure(config.acl)
    }
    const reloads = makeReloads(host.log, introduction?.reread ?? options.reread)
    const { onReload } = reloads
    onReload(hideSecrets)
    // First of all, since they may still refuse.
    onReload((fresh) => disk.changeKeys?.(fresh.encryption))
    onReload((fresh) => tls.take({ ...fresh, ports: config.ports }))
    if (introduction?.certified === undefined) {
      onReload((fresh) => expiry.watch(fresh.tls.internalRpc.terms.cert))
    }
    onReload((fresh) => tokens.configure(fresh.acl))
    const node = await life.startNode({
      ...{ config, nodeId, host, disk, tokens, tls, certifier, stopAgent, reloads, measured, ends },
      ...(introduction && { introduction }),
    })
    const { backend } = node
    const dns = await openDns(config, host, backend, ends, onReload)
    const http = await openHttp(config, host, backend, tls, ends, onReload)
    onReload((fresh) => telemetry.reload(fresh.telemetry))
    if (options.reloaded !== undefined) onReload(options.reloaded)
    node.opened()
    await node.joinAtStart()
    let ready: Promise<void> | undefined
    return {
      nodeName: config.nodeName,
      nodeId,
      datacenter: config.datacenter,
      http: urlOf('http', http.http[0]) || urlOf('https', http.https[0]),
      dns: dns[0]?.address,
      get ready() {
        ready ??= whenReady(backend, config.nodeName, tokens, host.now() + READY_WAIT_MS, host)
        return ready
      },
      ended,
      call: (method, args, context) => backend.call(method, args, context),
      peek: (method, args) => backend.peek(method, args),
      leave: () => node.leave(),
      reload: () => reloads.reload(),
      stop: () => stop(),
    }
  } catch (error) {
    await life.end().catch((why: unknown) => bare.log.error('failed to shut down', { error: messageOf(why) }))
    throw error
  }
}

/** Of a client agent that has its certificate from the servers; undefined for all others. */
async function introduced(
  parts: Omit<IntroduceParts, 'reread'>,
  { reread, signal = new AbortController().signal }: StartOptions,
): Promise<Introduction | undefined> {
  const { config } = parts
  if (config.automatic.client === undefined) return undefined
  const { introduce } = await import('./automatic/introduce.ts')
  return introduce({ ...parts, reread: (given) => reread?.(given) ?? config }, signal)
}

/** Of one agent: its one way down, from however far its start has come. */
function makeLife(config: RuntimeConfig, log: Log) {
  const kind = config.server ? 'server' : 'client'
  const ends = new Ends()
  let begun = false
  let node: RunningNode | undefined
  let stopping: Promise<void> | undefined
  let finish: (failure?: unknown) => void = () => {}
  const ended = new Promise<void>((done, fail) => {
    finish = (failure) => (failure === undefined ? done() : fail(failure))
  })
  // Nobody has to wait for it.
  ended.catch(() => {})

  function end(): Promise<void> {
    if (begun) log.named(kind).info(`shutting down ${kind}`)
    // The doors wait for what is under way, and nobody may then still wait for a change.
    node?.turnAway()
    return ends.disposeAsync()
  }

  async function shutdown(failure?: Error): Promise<void> {
    log.info('Requesting shutdown')
    try {
      await end()
      log.info(`consul ${kind} down`)
      log.info('shutdown complete')
      finish(failure)
    } catch (error) {
      finish(failure ?? error)
      throw error
    }
  }

  return {
    ends,
    ended,
    end,
    /** A client agent never loads what only a server needs. */
    async startNode(parts: NodeParts): Promise<RunningNode> {
      begun = true
      const start = config.server
        ? (await import('./server.ts')).startServer
        : (await import('./client.ts')).startClient
      node = await start(parts)
      return node
    },
    stop(failure?: Error): Promise<void> {
      stopping ??= shutdown(failure)
      return stopping
    },
  }
}

/** Before a leader there are no tokens either. */
const EARLY = new Set(['no-leader', 'no-servers', 'acl-not-found'])

async function whenReady(
  caller: Caller,
  nodeName: string,
  tokens: Pick<AgentTokens, 'forAgent'>,
  until: Instant,
  host: Host,
): Promise<void> {
  for (let index: Index = 0; ; ) {
    const leftMs = until - host.now()
    try {
      const wait = { MinQueryIndex: index, MaxQueryTime: Math.max(1, leftMs) * NANOS_PER_MS }
      const asked = { ...wait, Node: nodeName, Token: tokens.forAgent() }
      const { NodeServices, Index, ResultsFilteredByACLs } = await caller.call('Catalog.NodeServiceList', asked)
      // An agent that may not see itself is there all the same.
      if (NodeServices.Node !== null || ResultsFilteredByACLs === true) return
      if (leftMs < 0) throw new ConsulError('refused', `${nodeName} has not appeared in the catalog`)
      index = Index
    } catch (error) {
      const early = error instanceof ConsulError && EARLY.has(error.code)
      if (!early || leftMs < 0) throw error
      await new Promise<void>((done) => void host.wake(host.now() + READY_PAUSE_MS, done))
    }
  }
}

/** A unix socket is its own. */
function urlOf(scheme: 'http' | 'https', door: Listener | undefined): string {
  if (door === undefined) return ''
  const { host, port } = door.address
  return socketPath(host) === undefined ? `${scheme}://${joinHostPort(host, port)}` : host
}
