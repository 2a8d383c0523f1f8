/** The comparison step of anti-entropy (sync.ts): marks as dirty whatever differs between this node and the catalog. */

import type { NodeService } from '../../model/catalog/catalog.ts'
import { NO_CHECK_SETTINGS } from '../../model/catalog/check-settings.ts'
import { drainIdOf } from '../../model/catalog/drain-check.ts'
import { type HealthCheck, SERF_HEALTH } from '../../model/catalog/health.ts'
import { unsyncedKindOf } from '../../model/catalog/unsynced-check.ts'
import { SERVICE_RESTORED } from '../../model/cluster/diagnostics.ts'
import type { Checks } from './checks.ts'
import type { LocalContext } from './messages.ts'
import { adoptsTags } from './roles.ts'
import { runsDifferently, sameCheck, sameData, sameService, virtualAddressesOf } from './same.ts'
import type { CheckEntry, LocalState } from './state.ts'

const CONSUL_SERVICE = 'consul'

/** Whoever has deregistered a service through the catalog will wonder why it returns. */
export function logRemovedServices({ log }: LocalContext, state: LocalState, found: readonly NodeService[]): void {
  const remote = new Set(found.map(({ ID }) => ID))
  for (const [id, { deleted }] of state.services) {
    const wasSynced = !deleted && !state.dirty.services.has(id) && state.listed.serviceName(id) !== undefined
    if (wasSynced && !remote.has(id)) log('warn', SERVICE_RESTORED, { service: id })
  }
}

export function compareServices(state: LocalState, found: NodeService[]): void {
  const remote = new Map(found.map((service) => [service.ID, service]))
  for (const id of state.services.keys()) if (!remote.has(id)) state.dirty.services.add(id)
  for (const [id, theirs] of remote) {
    state.serviceListed(theirs)
    const entry = state.services.get(id)
    if (entry === undefined) {
      if (id === CONSUL_SERVICE) continue
      state.setService(id, { service: null, token: '', deleted: true })
      continue
    }
    if (entry.deleted || entry.service === null) {
      state.dirty.services.add(id)
      continue
    }
    if (adoptsTags(state, entry.service)) {
      entry.service = { ...entry.service, Tags: theirs.Tags }
      state.copyToChecks(entry.service)
    }
    if (!sameService(entry.service, theirs)) {
      state.dirty.services.add(id)
      continue
    }
    state.dirty.services.delete(id)
    state.retagged.delete(id)
    const addresses = virtualAddressesOf(theirs)
    if (!sameData(entry.virtualAddresses, addresses)) entry.virtualAddresses = addresses
  }
}

/** Configured checks have no file, so the catalog tells which exposed ports they had before the restart. */
export function recoverExposedPorts(state: LocalState, found: readonly HealthCheck[]): void {
  for (const { CheckID, ExposedPort } of found) {
    const entry = state.restoredChecks.has(CheckID) ? state.check(CheckID) : undefined
    if (!ExposedPort || !entry?.configured || entry.check.ExposedPort === ExposedPort) continue
    entry.check = { ...entry.check, ExposedPort }
    state.redefined = true
  }
}

export function compareChecks({ log }: LocalContext, state: LocalState, checks: Checks, found: HealthCheck[]): void {
  const remote = new Map(found.map((check) => [check.CheckID, check]))
  for (const id of state.checks.keys()) if (!remote.has(id)) state.dirty.checks.add(id)
  for (const [id, theirs] of remote) {
    // The servers own it, and may remove it at any time.
    if (drainIdOf(id) !== undefined || unsyncedKindOf(id) !== undefined) continue
    state.listed.setCheck(theirs)
    const entry = state.checks.get(id)
    if (entry === undefined) {
      if (id === SERF_HEALTH) {
        log('debug', 'Skipping remote check since it is managed automatically', { check: SERF_HEALTH })
      } else state.setCheck(id, remoteOnly())
      continue
    }
    if (entry.deleted || entry.check === null) {
      state.dirty.checks.add(id)
      continue
    }
    if (!sameCheck(entry.check, theirs, !checks.isDeferred(id))) state.dirty.checks.add(id)
    else if (!runsDifferently(entry.check, theirs) && !entry.hasUnsentFailure) state.dirty.checks.delete(id)
  }
}

function remoteOnly(): CheckEntry {
  return {
    check: null,
    run: NO_CHECK_SETTINGS,
    token: '',
    deleted: true,
    criticalSince: null,
    lastOutput: '',
    reapAfterMs: 0,
  }
}
