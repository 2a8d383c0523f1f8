/**
 * The parts shared by servers and client agents: local services and checks, user events, caches, and the backend that
 * the listeners use. server.ts and client.ts supply what differs, such as RPC dispatch and leaving.
 */

import { arch, cpus } from 'node:os'
import type { CarryOver } from '../base/carry-over.ts'
import { type Disposables, stop } from '../base/disposables.ts'
import type { RecentProblems } from '../base/logging/recent-problems.ts'
import type { RecentCallers } from '../base/metrics/callers.ts'
import type { Registry } from '../base/metrics/metrics.ts'
import type { Disk, Host } from '../host/host.ts'
import { lazyModule } from '../host/process/descriptors.ts'
import { hostInfo } from '../host/process/info.ts'
import { GOOS } from '../host/process/platform/os.ts'
import { onThaw } from '../host/wall-steps.ts'
import type { CertSigner } from '../host/x509/signer.ts'
import type { SnapshotCaller } from '../model/cluster/snapshot.ts'
import type { Args, CallContext, Caller, Method, Reply } from '../model/rpc.ts'
import type { Backend, Self } from '../serve/backend.ts'
import { recordingDenials } from './acl/denials/own-calls.ts'
import type { DenialRecorder } from './acl/denials/recorder.ts'
import { identityOf } from './acl/identity.ts'
import { accessorOf, authorizeWith, type ResolveToken } from './acl/resolved-token.ts'
import type { AgentTokens } from './acl/tokens.ts'
import type { ConfigFiles, Reloads } from './config/reload.ts'
import type { RuntimeConfig } from './config/runtime.ts'
import { CONSUL_API_VERSION } from './config/version.ts'
import type { FeatureGate } from './dispatch/feature-gate.ts'
import { LockWatches } from './dispatch/reads/lock-watches.ts'
import { agentTop } from './dispatch/top/agent-top.ts'
import type { UseRecorder } from './dispatch/use/recorder.ts'
import { type UseDestination, UseReporter } from './dispatch/use/reporter.ts'
import { AbandonedWrites, withWriteClient } from './dispatch/writes/abandoned-writes.ts'
import { EarlierSenders } from './dispatch/writes/earlier-senders.ts'
import type { IdentifiedWrites } from './dispatch/writes/identified-writes.ts'
import { LargeWriteWindows } from './dispatch/writes/large-writes.ts'
import type { Bootstrap } from './enrollment/auto-config/bootstrap.ts'
import type { Enrollment } from './enrollment/open.ts'
import { type DefaultIntention, followDefaultIntention } from './mesh/default-intention.ts'
import type { GrpcPorts } from './mesh/grpc/ports.ts'
import { type LeafCerts, makeLeafCerts } from './mesh/leaf-certs.ts'
import type { ClusterSize } from './mesh/xds/capacity.ts'
import { xdsMethods } from './mesh/xds/methods.ts'
import { sendCoordinates } from './network/gossip/coordinates.ts'
import { logOutdatedMembers } from './network/gossip/outdated-members.ts'
import type { Pools } from './network/gossip/pools.ts'
import { makeUserEvents } from './network/gossip/user-events.ts'
import type { Pool } from './network/rpc/pool.ts'
import { checksHost } from './network/tls/checks.ts'
import type { ExpiryMonitor } from './network/tls/expiry.ts'
import type { AgentTls } from './network/tls/tls.ts'
import { type AgentInfo, describeConfig, describeSelf, infoSections, type RoleInfo } from './operations/describe.ts'
import { lazyDiagnostician } from './operations/diagnostics/open.ts'
import type { RestartRole, Restarts } from './operations/restart/restarts.ts'
import { AgentCache } from './reads/cache.ts'
import type { ResultTable } from './reads/table/table.ts'
import { renewLease } from './server/agentless/renewal.ts'
import type { ReadWorkers } from './server/workers/open.ts'
import { type RunningLocal, runLocal } from './services/local.ts'
import { makeRemoteExec } from './services/remote-exec.ts'
import { certificateReporter } from './telemetry/certificate-report.ts'
import { trackLeafExpiry } from './telemetry/leaf-expiry.ts'

/** Dependencies for starting a server or client agent. */
export interface NodeDeps {
  config: RuntimeConfig
  nodeId: string
  host: Host
  disk: Disk
  /** The agent's own tokens. */
  tokens: AgentTokens
  tls: AgentTls
  /** Knows the agent's current certificate. */
  expiry: Pick<ExpiryMonitor, 'current'>
  /** The public gRPC ports, with which components register their methods. */
  grpc: Pick<GrpcPorts, 'add' | 'acceptPeers'>
  /** Generates keys and certificates. */
  signer: CertSigner
  /** Shuts the agent down, for example after a `leave` over HTTP. */
  stopAgent(failure?: Error): void
  reloads: Reloads
  restarts: Restarts
  carryOver: CarryOver
  configFiles?: ConfigFiles | undefined
  /** Set on a client agent that gets its certificate from the servers. */
  bootstrap?: Bootstrap
  /** Set if `consul cluster init` or `join` has set this agent up. */
  enrollment?: Enrollment | undefined
  /** The registry behind `host.metrics`. */
  registry: Registry
  /** The record behind `host.callers`. */
  callers: RecentCallers
  /** The recorder behind `host.uses`. */
  uses: UseRecorder
  /** The recorder behind `host.denials`. */
  denials?: DenialRecorder | undefined
  /** The latest warnings and errors of the log. */
  problems: RecentProblems
  /** Each component registers its cleanup here as soon as it has started. */
  disposables: Disposables
}

/** A running server or client agent. */
export interface RunningNode {
  backend: Backend
  /** Only on a server that can use them. */
  workers?: ReadWorkers | undefined
  restartRole: RestartRole
  /** Call once the listeners are open. */
  opened(): void
  /** Joins the addresses in the configuration. Call after `opened`. */
  joinAtStart(): Promise<void>
  leave(): Promise<void>
  /** Call before an orderly stop. Never rejects. @returns undefined unless this is a leader with a successor */
  handOver?(): Promise<void> | undefined
  /** Call before an orderly stop. Never rejects. @returns undefined if the record of use lacks nothing */
  reportLastUses(): Promise<unknown> | undefined
  /** Rejects new requests and ends blocking queries. In-flight writes continue. */
  rejectRequests(): void
}

/** Records the ports that were bound, since 0 in the configuration picks a free one. */
export function withPorts(agent: NodeDeps, ports: Partial<RuntimeConfig['ports']>): NodeDeps {
  return { ...agent, config: { ...agent.config, ports: { ...agent.config.ports, ...ports } } }
}

/** What a server and a client agent each do in their own way. */
export interface Role {
  pools: Pools
  /** The results that the agent keeps. */
  results: ResultTable
  /** Sends RPCs to the cluster. */
  caller: Caller
  snapshot: SnapshotCaller
  /** Sends RPCs to one server. */
  servers: Pick<Pool, 'call'>
  /** Takes the reports for the record of use. */
  useDestination: UseDestination
  /** Resolves callers' ACL tokens. */
  resolveToken: ResolveToken
  /** Refuses the features that a server lacks. */
  features: FeatureGate
  /** Absent in dev mode. */
  writes: IdentifiedWrites | undefined
  /** Whether the servers that hold the blocking queries of this datacenter know a leader. */
  knowsLeader(): boolean
  /** Information specific to the agent's role. */
  roleInfo(): RoleInfo
  /** Only on servers, which share the streams of catalog proxies. */
  clusterSize?: ClusterSize
  /** Only on servers, which have more to leave than gossip. */
  leaveCluster?(leaveGossip: () => Promise<void>): Promise<void>
}

export interface Common {
  backend: Backend
  cache: AgentCache
  leafCerts: LeafCerts
  local: RunningLocal
  reporter: UseReporter
  /** See `RunningNode`. */
  opened(): void
  leave(): Promise<void>
  /** Ends blocking queries on kept results and on local state. */
  rejectRequests(): void
}

export async function runCommon(agent: NodeDeps, role: Role): Promise<Common> {
  const { config, nodeId, host, disk, tokens, signer, registry, carryOver, disposables } = agent
  const { onReload } = agent.reloads
  const { pools, results, resolveToken, features, writes, clusterSize } = role
  const caller = countedCaller(host, role.caller)
  const own = startRecords(agent, caller, resolveToken)
  const { datacenter, nodeName } = config
  const members = () => pools.lan.serf.roster.upCount
  const stopping = new AbortController()
  const earlierSenders =
    writes &&
    disposables.adopt(
      await EarlierSenders.open({ host, disk, writes, caller: own, features, token: tokens.forAgent }),
      stop,
    )
  const local = await runLocal({
    config,
    carryOver: agent.carryOver,
    version: CONSUL_API_VERSION,
    nodeId,
    host: checksHost(host, config.tls, agent.tls, onReload),
    disk,
    dispatch: own,
    ownName: pools.ownName,
    unsyncedTag: pools.unsyncedTag,
    members,
    tokens,
    resolveToken,
    features,
    stopping: stopping.signal,
    disposables,
  })
  agent.restarts.add(local)
  logOutdatedMembers(host, pools, config.server)
  pools.onMember('lan', () => local.clusterChanged(members()))
  // Sync check results that could not be written while there was no leader.
  pools.onNewLeader(local.leaderChanged)
  pools.onReadmitted(local.readmitted)
  // The node may have been removed from the catalog meanwhile.
  disposables.defer(onThaw(host, local.leaderChanged))
  onReload((fresh) => local.reload(fresh))
  const isRestartedByJob = () => agent.restarts.isRequestedByJob
  const exec = disposables.adopt(
    makeRemoteExec({ config, host, caller, token: tokens.forAgent, carryOver, isRestartedByJob }),
    stop,
  )
  agent.restarts.add(exec)
  const events = disposables.adopt(
    makeUserEvents({ config, host, caller, services: local.self.services, exec, carryOver }),
    stop,
  )
  pools.onUserEvent(events.receive)
  if (config.gossip.coordinates) {
    disposables.defer(
      sendCoordinates({
        host,
        datacenter,
        nodeName,
        servers: pools.lanServers,
        clusterSize: members,
        coordinate: pools.coordinate,
        token: tokens.forAgent,
        accessor: (token) => accessorOf(resolveToken, token),
        call: own.call,
        log: host.log,
      }),
    )
  }
  const knowsLeader = (of: string | undefined) => ((of || datacenter) === datacenter ? role.knowsLeader() : undefined)
  disposables.adopt(results, stop)
  const cache = new AgentCache({ host, results, caller, resolveToken, knowsLeader })
  cache.limit(config.cacheLimit)
  onReload((fresh) => cache.limit(fresh.cacheLimit))
  const observer = trackLeafExpiry({ host, config: config.telemetry.certificate, registry, datacenter })
  disposables.adopt(observer, stop)
  const leafCerts = disposables.adopt(
    makeLeafCerts({ datacenter, host, caller, cache, signer, observer, carryOver }),
    stop,
  )

  const leave = () => leaveCluster(agent, role, local)
  const defaultIntention = followDefaultIntention(config.acl, pools)
  const reporting = { destination: role.useDestination, local: local.self, resolveToken, members }
  const reporter = disposables.adopt(new UseReporter(agent, reporting), stop)
  const self = makeSelf(agent, role, { reporter, local, events, cache, leafExpiry: observer, leave, defaultIntention })
  const lockWatches = disposables.adopt(new LockWatches(host, role.caller, carryOver), stop)
  const backend = makeBackend(agent, role, { self, cache, leafCerts, lockWatches, stopping: stopping.signal })
  let { xdsUpdatesPerSecond } = config
  onReload((fresh) => {
    xdsUpdatesPerSecond = fresh.xdsUpdatesPerSecond
  })
  const updatesPerSecond = () => xdsUpdatesPerSecond
  const watchDefaultAllow = defaultIntention.watch
  agent.grpc.add(xdsMethods({ host, backend, resolveToken, watchDefaultAllow, updatesPerSecond, clusterSize }))
  const rejectRequests = () => {
    results.rejectRequests()
    stopping.abort()
  }
  function opened(): void {
    // A late write may have changed this node in the catalog before its fence.
    void earlierSenders?.fenceAll(local.readmitted)
    local.start()
  }
  return { backend, cache, leafCerts, local, reporter, opened, leave, rejectRequests }
}

async function leaveCluster({ config, host, restarts }: NodeDeps, role: Role, local: RunningLocal): Promise<void> {
  const kind = config.server ? 'server' : 'client'
  host.log.named(kind).info(`${kind} starting leave`)
  void restarts.disable()
  local.leaving()
  const leaveGossip = () => role.pools.leave().then(local.flush)
  await (role.leaveCluster?.(leaveGossip) ?? leaveGossip())
}

interface BackendComponents extends Pick<Common, 'cache' | 'leafCerts'>, Pick<Backend, 'self' | 'stopping'> {
  lockWatches: LockWatches
}

/** Counts the agent's own RPCs. `makeBackend` counts those of its clients. */
function countedCaller({ metrics }: NodeDeps['host'], { call, peek }: Caller): Caller {
  const calls = metrics.counter('client.rpc')
  return {
    peek,
    call(method, args, context) {
      calls.add(1)
      return call(method, args, context)
    },
  }
}

/**
 * Lets the records of callers and of denials resolve tokens.
 * @returns the caller for the RPCs that no request has caused, and whose denials no listener would record
 */
function startRecords(agent: NodeDeps, { call, peek }: Caller, resolveToken: ResolveToken): Caller {
  const { callers, denials, tokens } = agent
  callers.identityOf = (token, activity) => identityOf(resolveToken, token, activity)
  if (denials !== undefined) denials.tokens = { resolveToken, defaultToken: () => tokens.get('default') }
  return { call: recordingDenials(call, denials), peek }
}

/** What the HTTP, DNS and xDS handlers see of the agent. */
function makeBackend(
  { config, host, registry, tokens }: NodeDeps,
  { caller, snapshot, resolveToken }: Role,
  { self, cache, leafCerts, lockWatches, stopping }: BackendComponents,
): Backend {
  const calls = host.metrics.counter('client.rpc')
  const abandoned = new AbandonedWrites(host, config.datacenter)
  function send<M extends Method>(method: M, args: Args<M>, context?: CallContext): Promise<Reply<M>> {
    if (method !== 'Agentless.Renew') return lockWatches.call(method, args, context)
    return renewLease(caller, args as Args<'Agentless.Renew'>, context) as Promise<Reply<M>>
  }
  return {
    cached: (method, args, context) => cache.get(method, args, context),
    peekCached: (method, args) => cache.peek(method, args),
    leaf: (request, context) => leafCerts.get(request, context?.signal),
    call<M extends Method>(method: M, args: Args<M>, context?: CallContext): Promise<Reply<M>> {
      calls.add(1)
      const own = context && withWriteClient(context)
      if (own?.client === undefined) return send(method, args, own)
      return abandoned.run(method, args, own.client, () => send(method, args, own))
    },
    writeOrder: abandoned,
    largeWrites: new LargeWriteWindows(host),
    peek(method, args) {
      // A miss falls back to `call`, which counts it. A refusal is thrown.
      let isMiss = false
      try {
        const found = caller.peek(method, args)
        isMiss = found === undefined
        return found
      } finally {
        if (!isMiss) calls.add(1)
      }
    },
    snapshot(request, archive) {
      calls.add(1)
      return snapshot(request, archive)
    },
    self,
    now: () => host.now(),
    date: () => host.date(),
    stopping,
    scheduler: host.scheduler,
    random: host.random,
    log: host.log,
    registry,
    callers: host.callers,
    denials: host.denials,
    uses: host.uses,
    profiler: host.profiler,
    authorize: authorizeWith(resolveToken),
    resolveToken,
    tokens,
  }
}

interface SelfSources extends Pick<Common, 'local' | 'cache' | 'leave' | 'reporter'> {
  events: ReturnType<typeof makeUserEvents>
  leafExpiry: ReturnType<typeof trackLeafExpiry>
  defaultIntention: DefaultIntention
}

/** The operations behind `/v1/agent`: those of the components, and the agent's description of itself. */
function makeSelf(agent: NodeDeps, role: Role, components: SelfSources): Self {
  const { pools, roleInfo, resolveToken } = role
  const { config, nodeId, host, reloads, expiry, callers } = agent
  const { local, events, cache, leafExpiry, leave } = components
  const { nodeName, datacenter } = config
  let reloadedConfig = config
  reloads.onReread((fresh) => {
    reloadedConfig = { ...fresh, ports: config.ports }
  })
  const denialsDeps = { config, host, denials: agent.denials, callers, resolveToken, local: local.self }
  const loadDenials = lazyModule(() => import('./acl/denials/report.ts'))
  const info = (): AgentInfo => ({
    config,
    reloadedConfig,
    nodeId,
    role: roleInfo(),
    members: { lan: pools.members('lan'), wan: pools.members('wan') },
    serf: { lan: pools.stats('lan'), wan: pools.stats('wan') },
    coordinate: pools.coordinate(),
    meta: local.meta(),
    local: local.counts(),
    runtime: { arch: goArch(arch()), os: GOOS, cpus: cpus().length, version: `node ${process.version}` },
  })
  return {
    nodeName,
    nodeId,
    datacenter,
    advertiseAddress: config.advertiseAddr,
    dev: config.dev,
    domain: config.dns.domain,
    altDomain: config.dns.altDomain,
    intentionPolicy: components.defaultIntention.policy,
    describe: (only) => (only ? { Config: describeConfig(config, nodeId) } : describeSelf(info())),
    stats: () => infoSections(info()),
    top: (query) => agentTop({ host, nodeName, callers, resolveToken }, query),
    denials: async (query) => (await loadDenials()).agentDenials(denialsDeps, query),
    reportUse: () => components.reporter.reportEarly(),
    diagnostics: lazyDiagnostician(agent, role, {
      denialsDeps,
      services: local.self.services,
      rivalryOf: local.self.rivalryOf,
      describe: () => describeSelf(info()),
    }),
    hostInfo: () => hostInfo(host.date()),
    certificates: certificateReporter({
      host,
      config: config.telemetry.certificate,
      nodeName,
      leaves: leafExpiry,
      roots: async () => (await cache.get('ConnectCA.Roots', { Datacenter: datacenter })).reply,
      own: expiry.current,
    }),
    members: (pool) => pools.members(pool),
    inWan: pools.wan !== undefined,
    noSegment: (name) =>
      config.server ? 'Network segments are not supported in this version of Consul' : `segment "${name}" not found`,
    ...pools.self,
    ...local.self,
    ...events.self,
    reload: () => reloads.reload(),
    restarts: agent.restarts,
    async leave() {
      await leave()
      // Let the response go out before its listener closes.
      host.soon(() => agent.stopAgent())
    },
  }
}

/** Go's architecture names, which tools expect in `consul info`. */
function goArch(name: string): string {
  return { x64: 'amd64', ia32: '386' }[name] ?? name
}
