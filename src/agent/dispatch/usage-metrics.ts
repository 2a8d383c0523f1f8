/**
 * Usage and health gauges that every server reports: nodes, services, keys, members. The catalog is recounted only
 * after a change, in time slices. Names follow Consul's agent/consul/usagemetrics; each is also emitted under its
 * legacy name, with a `consul.` prefix.
 */
import type { SerfMember } from '../../core/gossip/serf.ts'
import type { HealthSummary } from '../../core/leader/health.ts'
import { INSTANCE_KINDS } from '../../core/store/catalog/usage.ts'
import type { Store } from '../../core/store/store.ts'
import type { Cancel, Host } from '../../host/host.ts'
import type { ServiceUsage } from '../../model/cluster/operator.ts'
import { cannotSync } from '../../model/cluster/unsynced-report.ts'
import { CONFIG_KINDS } from '../../model/config-entries/config-entry.ts'
import { laterParts } from '../../model/config-entries/later-uses.ts'
import type { Caller } from '../../model/rpc.ts'

const COUNT_MS = 10_000
/** A catalog of more instances is recounted less often, so that counting takes a bounded share of the CPU. */
const INSTANCES_PER_ROUND = 30_000

export interface UsageDeps {
  host: Pick<Host, 'now' | 'date' | 'wake' | 'metrics'>
  datacenter: string
  version: string
  store: Pick<Store, 'read' | 'count'>
  caller: Pick<Caller, 'call'>
  members(): readonly SerfMember[]
  health(): Promise<HealthSummary | undefined>
  /** The token for this server's own RPCs. No other server accepts it. */
  token: string
}

/** @returns a function that stops the collection */
export function measureUsage(deps: UsageDeps): () => void {
  const { host, datacenter, version, store, caller, members, token } = deps
  const gauge = (name: string, read: () => number, labels = {}) => {
    for (const prefix of ['', 'consul.']) host.metrics.gauge(prefix + name, read, { datacenter, ...labels })
  }
  let usage: ServiceUsage | undefined
  let health: HealthSummary | undefined
  let countedIndexes = ''
  let roundsSinceCount = 0
  let cancel: Cancel = () => {}
  let stopped = false

  gauge('state.nodes', () => usage?.Nodes ?? Number.NaN)
  gauge('state.services', () => usage?.Services ?? Number.NaN)
  gauge('state.service_instances', () => usage?.ServiceInstances ?? Number.NaN)
  host.metrics.gauge('state.billable_service_instances', () => usage?.BillableServiceInstances ?? Number.NaN, {
    datacenter,
  })
  gauge('state.kv_entries', () => store.count('kvs'))
  for (const kind of CONFIG_KINDS) {
    const count = () => store.read((txn) => [...txn.prefix('config-entries', '')].filter(({ Kind }) => Kind === kind))
    gauge('state.config_entries', () => count().length, { kind })
  }
  const unknown = (entries: Iterable<{ Kind: string }>) =>
    [...entries].filter((each) => laterParts(each).unknown.length > 0)
  host.metrics.gauge(
    'state.unknown_config_entries',
    () => store.read((txn) => unknown(txn.prefix('config-entries', '')).length),
    { datacenter },
  )
  for (const kind of INSTANCE_KINDS) {
    gauge('state.connect_instances', () => usage?.ConnectServiceInstances?.[kind] ?? Number.NaN, { kind })
  }
  const alive = (role: string) => () =>
    members().filter(({ status, tags }) => status === 'alive' && tags.role === role).length
  gauge('members.servers', alive('consul'))
  gauge('members.clients', alive('node'))
  const unsynced = () => members().filter(({ status, tags }) => status === 'alive' && cannotSync(tags)).length
  host.metrics.gauge('members.unsynced', unsynced, { datacenter })
  host.metrics.gauge('version', () => 1, { version, pre_release: '' })

  host.metrics.gauge('autopilot.healthy', () => Number(health?.Healthy ?? Number.NaN))
  host.metrics.gauge('autopilot.failure_tolerance', () => health?.FailureTolerance ?? Number.NaN)

  async function fetchHealth(): Promise<void> {
    health = await deps.health()
  }

  async function count(): Promise<void> {
    const indexes = store.read((txn) => `${txn.tableIndex('services')} ${txn.tableIndex('nodes')}`)
    roundsSinceCount += 1
    if (indexes !== countedIndexes && roundsSinceCount * INSTANCES_PER_ROUND >= (usage?.ServiceInstances ?? 0)) {
      const reply = await caller.call('Operator.Usage', { Datacenter: datacenter, Token: token, AllowStale: true })
      usage = reply.Usage[datacenter]
      countedIndexes = indexes
      roundsSinceCount = 0
    }
  }

  const arm = () => {
    if (stopped) return
    cancel = host.wake(host.now() + COUNT_MS, () => {
      // Failures are ignored and the previous counts kept: without a leader, the catalog cannot have changed.
      Promise.allSettled([fetchHealth(), count()]).then(arm)
    })
  }
  arm()
  return () => {
    stopped = true
    cancel()
  }
}
