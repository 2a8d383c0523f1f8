/**
 * Usage and health gauges that every server reports: nodes, services, keys, members. Names follow Consul's
 * agent/consul/usagemetrics; each is also emitted under its legacy name, with a `consul.` prefix.
 */
import type { SerfMember } from '../../core/gossip/serf.ts'
import type { HealthSummary } from '../../core/leader/health.ts'
import { INSTANCE_KINDS, serviceUsage } from '../../core/store/catalog/usage.ts'
import type { ReadTxn } from '../../core/store/engine/rows.ts'
import { tableIndexKey } from '../../core/store/engine/tables.ts'
import type { Store } from '../../core/store/store.ts'
import type { Cancel, Host } from '../../host/host.ts'
import type { ServiceUsage } from '../../model/cluster/operator.ts'
import { cannotSync } from '../../model/cluster/unsynced-report.ts'
import { CONFIG_KINDS } from '../../model/config-entries/config-entry.ts'
import { laterParts } from '../../model/config-entries/later-uses.ts'

const COUNT_MS = 10_000

export interface UsageDeps {
  host: Pick<Host, 'now' | 'date' | 'wake' | 'metrics'>
  datacenter: string
  version: string
  store: Pick<Store, 'read' | 'count'>
  members(): readonly SerfMember[]
  health(): Promise<HealthSummary | undefined>
}

/** @returns a function that stops the collection */
export function measureUsage(deps: UsageDeps): () => void {
  const { host, datacenter, version, store, members } = deps
  const gauge = (name: string, read: () => number, labels = {}) => {
    for (const prefix of ['', 'consul.']) host.metrics.gauge(prefix + name, read, { datacenter, ...labels })
  }
  let usage: ServiceUsage | undefined
  let health: HealthSummary | undefined
  let unknown: { version?: object | undefined; count: number } = { count: 0 }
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
    gauge('state.config_entries', () => store.read((txn) => txn.counts().get(`entries of ${kind}`) ?? 0), { kind })
  }
  host.metrics.gauge('state.unknown_config_entries', () => store.read(countUnknown), { datacenter })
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

  function countUnknown(txn: ReadTxn): number {
    // Unlike its value, the row differs after a restore too.
    const version = txn.get('index', tableIndexKey('config-entries'))
    if (version !== unknown.version) {
      const entries = [...txn.prefix('config-entries', '')]
      unknown = { version, count: entries.filter((each) => laterParts(each).unknown.length > 0).length }
    }
    return unknown.count
  }

  const arm = () => {
    if (stopped) return
    cancel = host.wake(host.now() + COUNT_MS, () => {
      usage = store.read(serviceUsage).usage
      // After a failure, the previous health is kept.
      fetchHealth().then(arm, arm)
    })
  }
  arm()
  return () => {
    stopped = true
    cancel()
  }
}
