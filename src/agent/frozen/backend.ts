/** What the HTTP and DNS handlers see of a served snapshot: its reads, and no agent around them. */

import { stop } from '../../base/disposables.ts'
import { Registry } from '../../base/metrics/metrics.ts'
import { sleep } from '../../host/sleep.ts'
import type { Backend, Self } from '../../serve/backend.ts'
import { authorizeWith } from '../acl/resolved-token.ts'
import { describeConfig } from '../operations/describe.ts'
import { AgentCache } from '../reads/cache.ts'
import { ResultTable } from '../reads/table/table.ts'
import { type FrozenDeps, frozenCaller, frozenResolver } from './caller.ts'
import { notInSnapshot, refuseWrite } from './refusals.ts'

export function frozenBackend(deps: FrozenDeps): Backend {
  const { config, host, viewer, disposables } = deps
  const { now, date, scheduler, random, log } = host
  const resolveToken = frozenResolver(deps)
  const caller = frozenCaller(deps, resolveToken)
  const results = disposables.adopt(new ResultTable(host), stop)
  const cache = new AgentCache({ host, results, caller, resolveToken, knowsLeader: () => true })
  const stopping = disposables.adopt(new AbortController(), (controller) => controller.abort())
  const dnsToken = config.acl.tokens.dns || config.acl.tokens.default || viewer.token.SecretID
  return {
    ...caller,
    now,
    date,
    scheduler,
    random,
    log,
    resolveToken,
    authorize: authorizeWith(resolveToken),
    cached: (method, args, context) => cache.get(method, args, context),
    tokens: { get: (kind) => (kind === 'dns' ? dnsToken : ''), set: refuseWrite },
    registry: new Registry({ prefix: '', host: '', allow: [], block: [], allowByDefault: false }, date()),
    stopping: stopping.signal,
    self: frozenSelf(deps),
    snapshot: notInSnapshot,
    leaf: notInSnapshot,
  }
}

/** An empty list of members or local services would pass for a fact about the cluster, so those reads fail. */
function frozenSelf({ config, host }: FrozenDeps): Self {
  return {
    nodeName: config.nodeName,
    nodeId: '',
    reportUse: async () => {},
    datacenter: config.datacenter,
    advertiseAddress: config.advertiseAddr,
    dev: false,
    domain: config.dns.domain,
    altDomain: config.dns.altDomain,
    inWan: false,
    sidecarPorts: config.sidecarPorts,
    describe: () => ({ Config: describeConfig(config, '') }),
    nextChange: (timeoutMs, signal) => sleep(host, timeoutMs, signal).then(() => false),
    members: notInSnapshot,
    noSegment: notInSnapshot,
    services: notInSnapshot,
    checks: notInSnapshot,
    shownChecks: notInSnapshot,
    conditionalTags: notInSnapshot,
    exposedChecks: notInSnapshot,
    events: notInSnapshot,
    nextEvent: notInSnapshot,
    hostInfo: notInSnapshot,
    certificates: notInSnapshot,
    top: notInSnapshot,
    denials: notInSnapshot,
    stats: notInSnapshot,
    get diagnostics() {
      return notInSnapshot()
    },
    restarts: { status: notInSnapshot, restart: refuseWrite },
    registerService: refuseWrite,
    deregisterService: refuseWrite,
    registerCheck: refuseWrite,
    deregisterCheck: refuseWrite,
    updateCheck: refuseWrite,
    delayExpiry: () => () => {},
    maintain: refuseWrite,
    reload: refuseWrite,
    leave: refuseWrite,
    join: refuseWrite,
    forceLeave: refuseWrite,
    fireEvent: refuseWrite,
  }
}
