/**
 * What a server and a client agent have in common: their own services and checks, user events, and all that the doors
 * ask of the agent itself. In what they differ, where calls are answered and what leaving means, they say when they
 * call this (server.ts, client.ts).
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

/** What an agent is started from. */
export interface NodeParts {
  config: RuntimeConfig
  nodeId: string
  host: Host
  disk: Disk
  /** The agent's own. */
  tokens: AgentTokens
  tls: AgentTls
  /** Makes keys and certificates. */
  certifier: Certifier
  /** Called after a `leave` that came over HTTP. */
  stopAgent(failure?: Error): void
  reloads: Reloads
  /** Of a client agent that has its certificate from the servers. */
  introduction?: Introduction
  /** The same that `host.metrics` adds to. */
  measured: Registry
  /** Of the agent: each part says here how it ends, as soon as it has begun. */
  ends: Ends
}

/** A server or a client agent that runs. */
export interface RunningNode {
  backend: Backend
  /** Call it once the doors are open. */
  opened(): void
  /** Then meets the agents that the configuration names. */
  joinAtStart(): Promise<void>
  leave(): Promise<void>
  /** From now on nobody is answered any more, and whoever waits is told so; writes under way go on. */
  turnAway(): void
}

export interface CommonParts extends NodeParts {
  pools: Pools
  /** How the cluster's methods are reached. */
  caller: Caller
  snapshot: SnapshotCaller
  /** What the tokens of askers may do. */
  rights: FindRights
  /** What only this kind of agent tells of itself. */
  facts(): RoleFacts
  leave(): Promise<void>
}

export interface Common {
  backend: Backend
  cache: AgentCache
  leaves: Leaves
  local: RunningLocal
  /** Frees those who wait for the cache, or for a change of this agent's own. */
  turnAway(): void
}

export async function runCommon(parts: CommonParts): Promise<Common> {
  const { config, nodeId, host, disk, tokens, pools, caller, rights, certifier, ends } = parts
  const members = () => pools.lanMembers().length
  const stopping = new AbortController()
  const local = await runLocal({
    stopping: stopping.signal,
    ...{ config, nodeId, disk, dispatch: caller, members, tokens, rights, ends },
    host: checksHost(host, config.tls, parts.tls, parts.reloads.onReload),
    version: CONSUL_API_VERSION,
  })
  pools.onMember('lan', () => local.clusterChanged(members()))
  // What a check found while nobody led could not be told to anyone.
  pools.onNewLeader(local.leaderChanged)
  parts.reloads.onReload((fresh) => local.reload(fresh))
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

  let told = config
  parts.reloads.onReload((fresh) => {
    told = { ...fresh, ports: config.ports }
  })
  const facts = (): Facts => ({
    config,
    told,
    nodeId,
    role: parts.facts(),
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
    leaf: (wish, context) => leaves.get(wish, context?.signal),
    call(method, args, context) {
      calls.add(1)
      return caller.call(method, args, context)
    },
    peek(method, args) {
      const found = caller.peek(method, args)
      // Else it is asked for by `call`, and counted there.
      if (found !== undefined) calls.add(1)
      return found
    },
    snapshot: parts.snapshot,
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
      reload: () => parts.reloads.reload(),
      async leave() {
        await parts.leave()
        // The answer is on its way before the door it came through is closed.
        host.soon(() => parts.stopAgent())
      },
    },
    now: () => host.now(),
    date: () => host.date(),
    stopping: stopping.signal,
    soon: (run) => host.soon(run),
    random: host.random,
    log: host.log,
    measured: parts.measured,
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

/** Go's names for processors, as tools expect them in `consul info`. */
function goArch(name: string): string {
  return { x64: 'amd64', ia32: '386' }[name] ?? name
}
