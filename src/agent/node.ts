/**
 * The parts shared by servers and client agents: local services and checks, user events, caches, and the backend that
 * the listeners use. server.ts and client.ts supply what differs, such as RPC dispatch and leaving.
 */
import { arch, cpus, platform } from 'node:os'
import { type Ends, stop } from '../base/ends.ts'
import type { Registry } from '../base/metrics.ts'
import type { Disk, Host } from '../host/host.ts'
import { hostInfo } from '../host/process/info.ts'
import type { Certifier } from '../host/x509/certifier.ts'
import type { Caller } from '../model/rpc.ts'
import type { SnapshotCaller } from '../model/snapshot.ts'
import type { Backend } from '../serve/backend.ts'
import { accessorOf, authorizeBy, type FindRights } from './acl/rights.ts'
import type { AgentTokens } from './acl/tokens.ts'
import type { Introduction } from './automatic/introduce.ts'
import { type AgentCache, makeCache } from './cache.ts'
import type { Reloads } from './config/reload.ts'
import type { RuntimeConfig } from './config/runtime.ts'
import { describeSelf, type Facts, infoSections, type RoleFacts } from './describe.ts'
import { sendCoordinates } from './gossip/coordinates.ts'
import type { Pools } from './gossip/pools.ts'
import { keepUserEvents } from './gossip/user-events.ts'
import { type Leaves, makeLeaves } from './leaves.ts'
import { type RunningLocal, runLocal } from './services/local.ts'
import { makeRemoteExec } from './services/remote-exec.ts'
import { checksHost } from './tls/checks.ts'
import type { AgentTls } from './tls/tls.ts'
import { CONSUL_API_VERSION } from './version.ts'

/** Dependencies for starting a server or client agent. */
export interface NodeParts {
  config: RuntimeConfig
  nodeId: string
  host: Host
  disk: Disk
  /** The agent's own tokens. */
  tokens: AgentTokens
  tls: AgentTls
  /** Generates keys and certificates. */
  certifier: Certifier
  /** Shuts the agent down, for example after a `leave` over HTTP. */
  stopAgent(failure?: Error): void
  reloads: Reloads
  /** Set on a client agent that gets its certificate from the servers. */
  introduction?: Introduction
  /** The registry behind `host.metrics`. */
  measured: Registry
  /** Each component registers its cleanup here as soon as it has started. */
  ends: Ends
}

/** A running server or client agent. */
export interface RunningNode {
  backend: Backend
  /** Call once the listeners are open. */
  opened(): void
  /** Joins the addresses in the configuration. Call after `opened`. */
  joinAtStart(): Promise<void>
  leave(): Promise<void>
  /** Rejects new requests and ends blocking queries. In-flight writes continue. */
  turnAway(): void
}

export interface CommonParts extends NodeParts {
  pools: Pools
  /** Sends RPCs to the cluster. */
  caller: Caller
  snapshot: SnapshotCaller
  /** Resolves callers' ACL tokens. */
  rights: FindRights
  /** Information specific to the agent's role. */
  facts(): RoleFacts
  leave(): Promise<void>
}

export interface Common {
  backend: Backend
  cache: AgentCache
  leaves: Leaves
  local: RunningLocal
  /** Ends blocking queries on the cache and on local state. */
  turnAway(): void
}

export async function runCommon(deps: CommonParts): Promise<Common> {
  const { config, nodeId, host, disk, tokens, pools, caller, rights, certifier, ends } = deps
  const members = () => pools.lanMembers().length
  const stopping = new AbortController()
  const local = await runLocal({
    stopping: stopping.signal,
    ...{ config, nodeId, disk, dispatch: caller, members, tokens, rights, ends },
    host: checksHost(host, config.tls, deps.tls, deps.reloads.onReload),
    version: CONSUL_API_VERSION,
  })
  pools.onMember('lan', () => local.clusterChanged(members()))
  // Sync check results that could not be written while there was no leader.
  pools.onNewLeader(local.leaderChanged)
  deps.reloads.onReload((fresh) => local.reload(fresh))
  const exec = ends.adopt(makeRemoteExec({ config, host, caller, token: tokens.forAgent }), stop)
  const events = ends.adopt(keepUserEvents({ config, host, caller, services: local.self.services, exec }), stop)
  pools.onUserEvent(events.receive)
  if (config.gossip.coordinates) {
    const { datacenter, nodeName } = config
    const { lanMembers: members, coordinate } = pools
    ends.defer(
      sendCoordinates({
        host,
        datacenter,
        nodeName,
        members,
        coordinate,
        token: tokens.forAgent,
        accessor: (token) => accessorOf(rights, token),
        call: caller.call,
        log: host.log,
      }),
    )
  }

  let reloadedConfig = config
  deps.reloads.onReread((fresh) => {
    reloadedConfig = { ...fresh, ports: config.ports }
  })
  const facts = (): Facts => ({
    config,
    told: reloadedConfig,
    nodeId,
    role: deps.facts(),
    members: { lan: pools.members('lan'), wan: pools.members('wan') },
    serf: { lan: pools.stats('lan'), wan: pools.stats('wan') },
    coordinate: pools.coordinate(),
    meta: local.meta(),
    local: local.counts(),
    runtime: { arch: goArch(arch()), os: platform(), cpus: cpus().length, version: `node ${process.version}` },
  })

  const cache = ends.adopt(makeCache(host, caller, rights), stop)
  const leaves = ends.adopt(makeLeaves({ datacenter: config.datacenter, host, caller, cache, certifier }), stop)
  const calls = host.metrics.counter('client.rpc')
  const backend: Backend = {
    cached: (method, args, context) => cache.get(method, args, context),
    leaf: (request, context) => leaves.get(request, context?.signal),
    call(method, args, context) {
      calls.add(1)
      return caller.call(method, args, context)
    },
    peek(method, args) {
      const found = caller.peek(method, args)
      // A miss falls back to `call`, which counts it.
      if (found !== undefined) calls.add(1)
      return found
    },
    snapshot: deps.snapshot,
    self: {
      nodeName: config.nodeName,
      nodeId,
      datacenter: config.datacenter,
      dev: config.dev,
      domain: config.dns.domain,
      describe: () => describeSelf(facts()),
      stats: () => infoSections(facts()),
      hostInfo: () => hostInfo(host.date()),
      members: (pool) => pools.members(pool),
      inWan: pools.wan !== undefined,
      noSegment: (name) =>
        config.server ? 'Network segments are not supported in this version of Consul' : `segment "${name}" not found`,
      ...pools.self,
      ...local.self,
      ...events.self,
      reload: () => deps.reloads.reload(),
      async leave() {
        await deps.leave()
        // Let the response go out before its listener closes.
        host.soon(() => deps.stopAgent())
      },
    },
    now: () => host.now(),
    date: () => host.date(),
    stopping: stopping.signal,
    soon: (run) => host.soon(run),
    random: host.random,
    log: host.log,
    measured: deps.measured,
    ...(host.profiler === undefined ? {} : { profiler: host.profiler }),
    authorize: authorizeBy(rights),
    resolveToken: rights,
    tokens,
  }
  const turnAway = () => {
    cache.stop()
    stopping.abort()
  }
  return { backend, cache, leaves, local, turnAway }
}

/** Go's architecture names, which tools expect in `consul info`. */
function goArch(name: string): string {
  return { x64: 'amd64', ia32: '386' }[name] ?? name
}
