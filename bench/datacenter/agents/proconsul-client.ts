/**
 * The components with which Proconsul's client agent uses its servers, assembled as in src/agent/client.ts. So all
 * deadlines, backoffs, probes and fallbacks are the real ones. Only gossip and HTTP/2 (watches.ts) are replaced.
 */

import type { RuntimeConfig } from '../../../src/agent/config/runtime.ts'
import { makeFeatureGate } from '../../../src/agent/dispatch/feature-gate.ts'
import { reloadableLimit } from '../../../src/agent/dispatch/gate/rate-limit.ts'
import { watchAclChanges } from '../../../src/agent/dispatch/servers/acl-watcher.ts'
import { clientDispatch } from '../../../src/agent/dispatch/servers/client.ts'
import { runRouter } from '../../../src/agent/dispatch/servers/router.ts'
import { supportedFeatures } from '../../../src/agent/dispatch/supported-features.ts'
import { IdentifiedWrites } from '../../../src/agent/dispatch/writes/identified-writes.ts'
import type { Pools } from '../../../src/agent/network/gossip/pools.ts'
import { CLIENT_POOL, makePool, type Pool } from '../../../src/agent/network/rpc/pool.ts'
import { withSharedCalls } from '../../../src/agent/network/rpc/shared-calls.ts'
import { type PeersHostDeps, peersHost } from '../../../src/agent/network/tls/dial.ts'
import { ResultTable } from '../../../src/agent/reads/table/table.ts'
import { startSources } from '../../../src/agent/reads/views/start-sources.ts'
import { Disposables, stop } from '../../../src/base/disposables.ts'
import { silentLog as log } from '../../../src/base/logging/log.ts'
import { shuffle } from '../../../src/base/random.ts'
import type { MemberEventKind, SerfMember } from '../../../src/core/gossip/roster.ts'
import type { Host } from '../../../src/host/host.ts'
import { Paths, PathTiming } from '../../../src/host/net/paths.ts'
import { nodeHost } from '../../../src/host/node.ts'
import { countCall, DialCounter } from '../counts.ts'
import { agentToken, nodeAddress } from '../workload.ts'
import type { Client, ClientDeps } from './client.ts'
import { Watches } from './watches.ts'

const NODE_HOST = nodeHost(log)

export interface ProconsulClientDeps extends ClientDeps {
  config: RuntimeConfig
  tls: PeersHostDeps['tls']
  /** The datacenter's size. */
  agents: number
  /** It waits for a silent connection without a limit. */
  isPatient: boolean
  /** What gossip knows of the servers now. */
  servers(): SerfMember[]
}

const HOUR_MS = 3_600_000

class PatientTiming extends PathTiming {
  override get stallMs() {
    return HOUR_MS
  }

  override get suspectMs() {
    return HOUR_MS
  }

  override timeoutMs() {
    return HOUR_MS
  }
}

class PatientPaths extends Paths {
  override to(): PathTiming {
    return new PatientTiming()
  }
}

type MemberListener = (event: MemberEventKind, member: SerfMember) => void

export function proconsulClient(deps: ProconsulClientDeps): Client {
  const { config, onUpdate, onError } = deps
  const { datacenter } = config
  const disposables = new Disposables()
  const listeners: MemberListener[] = []
  const pools = gossipPools(deps, listeners)
  const ownHost = { ...NODE_HOST, paths: deps.isPatient ? new PatientPaths() : new Paths() }
  const host = countingDials(ownHost, deps, new DialCounter('rpc'))
  const pool = disposables.adopt(countingCalls(makePool(host, CLIENT_POOL)), stop)
  const routing = { host, pools, datacenter, holdMs: config.rpcHoldTimeout, pool, log }
  const router = disposables.adopt(runRouter({ ...routing, area: 'lan' }), stop)
  const onReload = () => {}
  const limit = reloadableLimit(config, host, onReload)
  const results = new ResultTable(host)
  const sharedReads = withSharedCalls(pool, { host, config, results })
  const dispatch = disposables.adopt(
    clientDispatch({ config, host, pool, sharedReads, router, limit, onReload, log, routerLog: log }),
    stop,
  )
  disposables.defer(watchAclChanges({ ...routing, area: 'lan', router }, () => {}))
  const resolveToken = () => Promise.reject(new Error('a simulated agent resolves no tokens'))
  const features = makeFeatureGate({ datacenter, pools, supported: supportedFeatures(datacenter, pools), resolveToken })
  const direct = dispatch.gatedBy(features, new IdentifiedWrites(host, features))
  const watches = new Watches({ token: agentToken(deps.agent), onUpdate, onError })
  const streamHost = { ...countingDials(ownHost, deps, new DialCounter('stream')), openHttp2: watches.openHttp2 }
  const { watched } = startSources(
    { config, disposables },
    { host: streamHost, results, pools, pool, router, limit, direct, resolveToken },
  )
  disposables.adopt(results, stop)
  return {
    views: watches.views,
    call: (method, args) => direct.call(method, args),
    watch: (service) => void watches.follow(watched, service),
    onServerEvent(event, server) {
      for (const listener of listeners) listener(event, server)
    },
    stop() {
      watches.stop()
      void disposables.disposeAsync()
    },
  }
}

/** The parts of the LAN pool that these components read. */
function gossipPools({ agents, servers }: ProconsulClientDeps, listeners: MemberListener[]): Pools {
  const members = () => shuffle(servers(), NODE_HOST.random)
  return {
    lan: { serf: { members, roster: { upCount: agents, servers } }, reconnect() {} },
    lanMembers: servers,
    onMember: (pool: string, listener: MemberListener) => pool === 'lan' && listeners.push(listener),
  } as unknown as Pools
}

function countingDials(host: Host, { agent, config, tls, servers }: ProconsulClientDeps, counter: DialCounter): Host {
  const secure: typeof tls.secure = (...args) => {
    const onEnd = counter.onConnected()
    const securing = tls.secure(...args)
    securing.then(
      () => onEnd(true),
      () => onEnd(false),
    )
    return securing
  }
  return peersHost({
    host,
    tls: { secure },
    datacenter: config.datacenter,
    bindAddr: nodeAddress(agent),
    ownServers: servers,
  })
}

function countingCalls(pool: Pool): Pool {
  return {
    ...pool,
    call(address, method, args, options) {
      const reply = pool.call(address, method, args, options)
      // A call that never got a connection has cost the servers nothing.
      reply.then(
        () => countCall(method),
        (error: { sent?: boolean }) => error.sent === false || countCall(method),
      )
      return reply
    },
  }
}
